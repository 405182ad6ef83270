import type { JsonObject } from "@bufbuild/protobuf";

import type { ModuleManifest } from "../../../admission/index.js";
import { writeYaml } from "../../files/yaml/write-yaml.js";

/** A manifest's `requires` field: the capabilities that the operator must grant. */
export type RequiresObject = JsonObject;

/**
 * The manifest's `requires`, with normalized hosts and explicit defaults; null = it requires
 * nothing.
 */
export function requiresObject({
  requires,
}: Pick<ModuleManifest, "requires">): RequiresObject | null {
  const fields = Object.values(serializers).flatMap((write) =>
    Object.entries(write(requires)),
  );
  return fields.length === 0 ? null : Object.fromEntries(fields);
}

type Requires = ModuleManifest["requires"];

/** Serializes each capability in manifest format; `{}` = not required. */
const serializers = {
  egress: ({ egress }) =>
    egress.length === 0 ? {} : { egress: { http: egress.map(egressObject) } },
  privateTmp: ({ privateTmp }) =>
    privateTmp ? { filesystem: { privateTmp } } : {},
  env: ({ env }) => (env.length === 0 ? {} : { env: env.map(bindingObject) }),
  credentials: ({ credentials }) =>
    credentials.length === 0 ? {} : { credentials: [...credentials] },
} satisfies Record<keyof Requires, (requires: Requires) => JsonObject>;

/** The YAML block `requires:`, or a line stating that nothing is required. */
export function requiresBlock(requires: RequiresObject | null): string {
  return requires === null
    ? "requires nothing: the operator has nothing to grant\n"
    : writeYaml({ requires });
}

/**
 * The Input's `module` field for a pinned reference.
 * @param credentials the name of the step's pull credential
 */
export function moduleObject(ref: string, credentials?: string) {
  return {
    type: "OCI",
    oci: { ref, ...(credentials !== undefined && { credentials }) },
  };
}

/** The YAML block `module:` to paste into an Input. */
export function moduleBlock(ref: string): string {
  // Written by hand, so that `type` comes first instead of in sorted order.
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
