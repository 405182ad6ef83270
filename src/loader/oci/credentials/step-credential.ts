import { quoted } from "../../../common/errors.js";
import type { Parsed } from "../../../common/ports.js";
import { asUtf8 } from "../../../util/formats/utf8.js";
import type { IsPlainHttp } from "../../reference/registry-scheme.js";
import { basicCredential, decodeUtf8 } from "../auth/basic-auth.js";
import type { Credential, StepCredential } from "./credential.js";
import { mostSpecific } from "./docker-config-key.js";
import {
  type AuthEntry,
  type DockerConfig,
  disablesHelper,
  parseDockerConfig,
  parseLegacyDockerConfig,
} from "./docker-config.js";

const MAX_LISTED = 5;

/**
 * Extracts the credential for a repository from a step credential: the matching entry of
 * `.dockerconfigjson` or `.dockercfg`, or else `username` and `password`, which apply to any
 * registry. Returns null if the entry has no secret, which means anonymous access. A missing entry
 * is an error, because an author who names a credential does not intend an anonymous pull.
 *
 * Credential helpers are never run: the tenant controls this config, and helpers would run with the
 * runtime's privileges. Error messages never quote a value.
 */
export function readStepCredential(
  step: StepCredential,
  registry: string,
  repository: string,
  isPlainHttp: IsPlainHttp,
): Parsed<Credential | null> {
  const subject = `the step credential ${quoted(step.name)}`;
  const fromConfig = (
    key: string,
    config: Parsed<DockerConfig>,
  ): Parsed<Credential | null> =>
    config.kind === "error"
      ? error(`${subject}: ${key}: ${config.message}`)
      : fromDockerConfig(config.value, registry, repository, subject);

  const json = step.data.get(".dockerconfigjson");
  if (json !== undefined)
    return fromConfig(
      ".dockerconfigjson",
      parseDockerConfig(json, isPlainHttp),
    );
  const legacy = step.data.get(".dockercfg");
  if (legacy !== undefined)
    return fromConfig(
      ".dockercfg",
      parseLegacyDockerConfig(legacy, isPlainHttp),
    );
  return fromUsernamePassword(step, subject);
}

function fromDockerConfig(
  { auths, credHelpers, credsStore }: DockerConfig,
  registry: string,
  repository: string,
  subject: string,
): Parsed<Credential | null> {
  const entry = mostSpecific(auths, registry, repository);
  const hasSecret = entry !== null && entry.kind !== "empty";
  const helper = mostSpecific(credHelpers, registry, repository);
  // As in Docker, a helper takes precedence over the entry. `credsStore` applies only if the entry
  // has no secret.
  const needsHelper =
    helper === null
      ? credsStore !== null && !hasSecret
      : !disablesHelper(helper);
  if (needsHelper) {
    return error(
      `${subject} names a credential helper for ${registry}, which is not run for a step: expected the secret itself in auths`,
    );
  }
  if (entry === null) {
    return error(
      `${subject} has no entry for ${registry} (it has: ${listKeys(auths)})`,
    );
  }
  switch (entry.kind) {
    case "credential":
      return { kind: "ok", value: entry.credential };
    case "empty":
      return { kind: "ok", value: null };
    case "problem":
      return error(
        `${subject}: the entry for ${entry.key.text} cannot be used: ${entry.problem}`,
      );
  }
}

function listKeys(auths: readonly AuthEntry[]): string {
  if (auths.length === 0) return "none";
  const names = auths.slice(0, MAX_LISTED).map(({ key }) => key.text);
  const more = auths.length - names.length;
  return `${names.join(", ")}${more === 0 ? "" : ` and ${more} more`}`;
}

function fromUsernamePassword(
  { data }: StepCredential,
  subject: string,
): Parsed<Credential> {
  const usernameBytes = data.get("username");
  const passwordBytes = data.get("password");
  if (usernameBytes === undefined || passwordBytes === undefined) {
    return error(
      `${subject} has no supported key, expected .dockerconfigjson, .dockercfg, or username and password`,
    );
  }
  const username = decodeUtf8(asUtf8(usernameBytes));
  const password = decodeUtf8(asUtf8(passwordBytes));
  if (username === null || password === null)
    return error(`${subject}: username or password is not UTF-8`);
  const parsed = basicCredential(username, password);
  return parsed.kind === "ok" ? parsed : error(`${subject}: ${parsed.message}`);
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
