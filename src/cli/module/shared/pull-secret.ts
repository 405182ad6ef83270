/** `--pull-secret` gives a step the credential with which the runtime pulls a private module. */
import type { JsonObject } from "@bufbuild/protobuf";
import { InvalidArgumentError, Option } from "commander";

import type { Digest, OciReference } from "../../../common/ports.js";
import { scopeFromSignal } from "../../../common/request-scope.js";
import type { Publisher } from "../../../loader/index.js";
import { noteText } from "../../common/diagnostics.js";
import { isDnsLabel } from "../../crossplane/api-server/metadata.js";
import { isName } from "../../crossplane/xr/identity.js";
import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";

export interface SecretReference {
  readonly namespace: string;
  readonly name: string;
}

const FLAG = "--pull-secret <namespace>/<name>";
/** The note is only advice, so a slow registry must not hold up the command. */
const CHECK_TIMEOUT_MS = 5_000;

export function pullSecretOption(description: string): Option {
  return new Option(FLAG, description).argParser(readSecretReference);
}

/** The name of the credential that only pulls an Input's module, or "". */
export function pullCredentialOf(input: JsonObject): string {
  const { oci } = objectOrEmpty(input["module"]);
  return textOrEmpty(objectOrEmpty(oci)["credentials"]);
}

/** A name that none of the step's other credentials has, because a module never receives its pull credential. */
export function pullCredentialName(taken: readonly string[]): string {
  let name = "registry";
  while (taken.includes(name)) name += "-pull";
  return name;
}

/**
 * Returns the note for a module that the registry refuses to an anonymous client, or else null.
 * Never rejects, because the runtime may have its own login.
 * @param action what the user must do with the flag, such as "repeat the command"
 */
export async function privateModuleNote(
  publisher: Publisher,
  ref: OciReference,
  digest: Digest,
  action: string,
): Promise<string | null> {
  const timeout = AbortSignal.timeout(CHECK_TIMEOUT_MS);
  const scope = scopeFromSignal(Infinity, timeout);
  if (!(await publisher.refusesAnonymousPull(ref, digest, scope))) return null;
  return noteText(
    `${ref.location} cannot be pulled anonymously: unless the runtime has its own login, ${action} with ${FLAG} (see docs/registries.md#credentials)`,
  );
}

function readSecretReference(text: string): SecretReference {
  const [namespace = "", name = "", ...rest] = text.split("/");
  if (isDnsLabel(namespace) && isName(name) && rest.length === 0)
    return { namespace, name };
  throw new InvalidArgumentError(
    "expected the namespace and name of a Secret, such as crossplane-system/registry",
  );
}
