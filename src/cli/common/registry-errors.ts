import { LoaderError } from "../../loader/index.js";
import type { OciReference } from "../../common/ports.js";

/**
 * Runs a registry operation and shortens its error message to name the registry only once. A loader
 * error contains the reference, followed by a reason that usually repeats the registry name for the
 * server's log.
 * @throws the error of `work`, shortened if it is a LoaderError
 */
export async function withShortRegistryErrors<T>(
  ref: OciReference,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    throw thrown instanceof LoaderError ? shorten(thrown, ref) : thrown;
  }
}

function shorten(error: LoaderError, ref: OciReference): LoaderError {
  const { code, detail, message } = error;
  const at = message.indexOf(ref.text);
  // The resolved digest may appear between the reference and the colon.
  const colon = message.indexOf(": ", at + ref.text.length);
  if (at === -1 || colon === -1) return error;
  const reason = message.slice(colon + 2);
  return new LoaderError(
    code,
    `${message.slice(0, colon)}: ${stripRegistryPrefix(reason, ref)}`,
    { cause: error, ...(detail !== undefined && { detail }) },
  );
}

function stripRegistryPrefix(
  reason: string,
  { location, registry }: OciReference,
): string {
  // A URL omits the default port, but a reference keeps it for a hostname without a dot.
  const host = registry.replace(/:(?:80|443)$/u, "");
  for (const prefix of [location, registry, host]) {
    if (reason.startsWith(`${prefix}: `))
      return reason.slice(prefix.length + 2);
    if (reason.startsWith(`${prefix} `))
      return `the registry${reason.slice(prefix.length)}`;
  }
  return reason;
}
