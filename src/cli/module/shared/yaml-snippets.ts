import type { JsonObject } from "@bufbuild/protobuf";

import type { ModuleManifest } from "../../../admission/index.js";
import { writeYaml } from "../../files/write-yaml.js";

/** What a module cannot run without, as in its manifest: what the operator has to grant. */
export type RequiresObject = JsonObject;

/** `requires` as a manifest has it, hosts and defaults written out; null = nothing. */
export function requiresObject({
  requires,
}: ModuleManifest): RequiresObject | null {
  const fields = Object.values(written).flatMap((write) =>
    Object.entries(write(requires)),
  );
  return fields.length === 0 ? null : Object.fromEntries(fields);
}

type Requires = ModuleManifest["requires"];

/** Each part of `requires` in the manifest's own words; `{}` = it requires nothing of that kind. */
const written = {
  egress: ({ egress }) =>
    egress.length === 0 ? {} : { egress: { http: egress.map(egressObject) } },
  privateTmp: ({ privateTmp }) =>
    privateTmp ? { filesystem: { privateTmp } } : {},
  env: ({ env }) => (env.length === 0 ? {} : { env: env.map(bindingObject) }),
  credentials: ({ credentials }) =>
    credentials.length === 0 ? {} : { credentials: [...credentials] },
} satisfies Record<keyof Requires, (requires: Requires) => JsonObject>;

/** The block `requires:`, or a line that there is none. */
export function requiresBlock(requires: RequiresObject | null): string {
  return requires === null
    ? "requires nothing: the operator has nothing to grant\n"
    : writeYaml({ requires });
}

/** The `module` of an Input that runs what a reference with a digest names. */
export function moduleObject(ref: string) {
  return { type: "OCI", oci: { ref } };
}

/** The block `module:` to paste into an Input. */
export function moduleBlock(ref: string): string {
  // The type first, as people write it.
  return `module:\n  type: OCI\n  oci:\n    ${writeYaml({ ref })}`;
}

function bindingObject({
  name,
  credential,
  key,
}: Requires["env"][number]): JsonObject {
  return { name, fromCredential: { name: credential, key } };
}

function egressObject(rule: Requires["egress"][number]): JsonObject {
  const { host, methods, pathPrefix, scheme, port } = rule;
  return {
    ...(host.startsWith("*.") ? { hostPattern: host } : { host }),
    methods: [...methods],
    ...(pathPrefix !== "" && { pathPrefix }),
    scheme,
    port,
  };
}
