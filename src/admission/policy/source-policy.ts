import { quoted } from "../../common/errors.js";
import type { HttpUrl, RemoteSource } from "../../common/ports.js";
import { AdmissionError } from "../error.js";
import type { Layer } from "./layer.js";

/** Matches the length limit of the field that a location comes from. */
const MAX_SHOWN_CHARS = 4096;

/**
 * Checks an XR-chosen source's location and pull credential against the compositionPolicy.
 * @param field the `module.from` path, for example `status.module`
 * @param layer the compositionPolicy, which denies by default
 * @throws AdmissionError pull-refused, spend-refused
 */
export async function authorizeChosenSource(
  source: RemoteSource,
  field: string,
  layer: Layer,
): Promise<void> {
  const messagePrefix = `cannot resolve module: module.from: ${field} of the composite resource names`;
  const authorizePull = async (what: string, location: string) => {
    if (await layer.permits({ action: "pullModule", location })) return;
    throw new AdmissionError(
      "pull-refused",
      `${messagePrefix} ${what} ${quoted(location, MAX_SHOWN_CHARS)}, which the compositionPolicy does not permit (pullModule)`,
    );
  };
  switch (source.type) {
    case "HTTP":
      await authorizePull("url", source.url.location);
      if (source.manifest !== null)
        await authorizePull("manifestURL", source.manifest.url.location);
      return;
    case "OCI":
      await authorizePull("ref", source.ref.location);
      if (source.credentials !== null)
        await authorizePullCredential(
          source.credentials,
          source.ref.location,
          messagePrefix,
          layer,
        );
  }
}

/**
 * Checks the redirect target of an XR-chosen URL against the compositionPolicy.
 * @throws AdmissionError pull-refused
 */
export async function authorizeRedirect(
  url: HttpUrl,
  field: string,
  layer: Layer,
): Promise<void> {
  const { location } = url;
  if (await layer.permits({ action: "pullModule", location })) return;
  throw new AdmissionError(
    "pull-refused",
    `cannot resolve module: module.from: ${field} of the composite resource names a url that redirects to another location, which the compositionPolicy does not permit (pullModule)`,
    // The redirect target is kept out of the message, because a server may sign a different path
    // each time.
    { detail: `redirected to ${quoted(location, MAX_SHOWN_CHARS)}` },
  );
}

/**
 * Checks the pull credential. Called only after the pull is permitted, because the XR's author
 * chooses the registry host.
 */
async function authorizePullCredential(
  credential: string,
  repository: string,
  messagePrefix: string,
  layer: Layer,
): Promise<void> {
  if (
    await layer.permits({ action: "spendCredential", credential, repository })
  )
    return;
  throw new AdmissionError(
    "spend-refused",
    `${messagePrefix} credentials ${quoted(credential)}, which the compositionPolicy does not permit (spendCredential) for ${quoted(repository, MAX_SHOWN_CHARS)}: a module chosen by the composite resource cannot spend a step credential (the registry host would be its author's) unless the compositionPolicy permits it for that repository; otherwise pull it with the runtime's Docker config or anonymously`,
  );
}
