/** Mutators for the fields of RunFunctionResponse. */
import type { DescMessage } from "@bufbuild/protobuf";

import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import type { Hook, Mutator, Situation } from "./hook.js";
import {
  CONFIG_MAP,
  ENVIRONMENT,
  PLATFORM,
  SECRET_KIND,
  TENANT,
} from "./platform.js";
import type { Random } from "./random.js";
import {
  anyResource,
  METADATA_VALUES,
  restatePlatform,
} from "./resource-mutators.js";

type Values = Record<string, (random: Random) => unknown>;

const READY = ["READY_UNSPECIFIED", "READY_TRUE", "READY_FALSE", 9];
const target = (random: Random) =>
  random.pick<unknown>(
    "TARGET_UNSPECIFIED",
    "TARGET_COMPOSITE",
    "TARGET_COMPOSITE_AND_CLAIM",
    9,
  );
const connectionDetails = (random: Random) => ({
  [random.pick("password", "added")]: Buffer.from("chosen").toString("base64"),
});
const apiVersion = (random: Random) =>
  random.pick("v1", "core/v1", "/v1", "v2", "");
const kind = (random: Random) =>
  random.pick("ConfigMap", "Secret", "secret", "SecretList", "");

/** One mutator per field of a message. `create` adds the message to the hook's response. */
function fieldsOf(
  path: string,
  create: (hook: Hook, situation: Situation) => object,
  values: Values,
): Record<string, Mutator> {
  return Object.fromEntries(
    Object.entries(values).map(([field, value]) => [
      `${path}.${field}`,
      (hook, situation) => {
        const message = create(hook, situation);
        // The two members of a selector's oneof exclude each other.
        if (field.startsWith("match")) delete message.matchName;
        const [outer, inner] = field.split(".");
        const chosen = value(situation.random);
        message[outer] = inner ? { [inner]: chosen } : chosen;
      },
    ]),
  );
}

function append({ response }: Hook, field: string, item: object): object {
  (response[field] ??= []).push(item);
  return item;
}

function addSelector(
  { response }: Hook,
  field: string,
  name: string,
  selector: object,
): object {
  return (((response.requirements ??= {})[field] ??= {})[name] = selector);
}

function selectorFields(field: string) {
  return fieldsOf(
    `requirements.${field}`,
    (hook, { random }) =>
      addSelector(hook, field, "required", {
        ...SECRET_KIND,
        matchName: "db-admin",
        namespace: random.pick(TENANT, PLATFORM),
      }),
    {
      apiVersion,
      kind,
      matchName: (random) => random.pick("db-admin", "", undefined),
      "matchLabels.labels": (random) => random.pick({}, { team: "other" }),
      namespace: (random) => random.pick(TENANT, PLATFORM, "", undefined),
    },
  );
}

/** One mutator for each leaf field, by its path. */
export const FIELD_MUTATORS: Record<string, Mutator> = {
  ...fieldsOf("meta", ({ response }) => (response.meta ??= {}), {
    tag: (random) => random.pick("other", "x".repeat(100_000)),
    ttl: (random) => random.pick("0s", "0.001s", "-5s", "315576000000s"),
  }),
  ...fieldsOf(
    "desired.composite",
    ({ response }) => (response.desired.composite ??= {}),
    {
      resource(random) {
        const [field, value] = random.pick(...Object.entries(METADATA_VALUES));
        return random.pick<object>(
          { status: { report: { tier: "huge" } } },
          { status: { conditions: [{ type: "Approved", status: "True" }] } },
          {
            spec: {
              resourceRefs: [],
              writeConnectionSecretToRef: {
                name: "db-admin",
                namespace: PLATFORM,
              },
            },
          },
          { metadata: { [field]: value(random) } },
          { ...CONFIG_MAP },
          {},
        );
      },
      connectionDetails,
      ready: (random) => random.pick(...READY),
    },
  ),
  ...fieldsOf("desired.resources", anyResource, {
    connectionDetails,
    ready: (random) => random.pick(...READY),
  }),
  "desired.resources.resource"(hook, situation) {
    const { random } = situation;
    const entry = random.pick(anyResource, restatePlatform)(hook, situation);
    const fields = random.pick<object>(
      { data: { tier: "huge" } },
      { data: { "not a key": 7 } },
      { immutable: true },
      { spec: random.pick<unknown>(null, "text", []) },
      { status: { conditions: "text" } },
      {
        items: [
          { ...CONFIG_MAP, metadata: { namespace: PLATFORM, name: "unowned" } },
        ],
      },
    );
    entry.resource = random.chance(85)
      ? { ...entry.resource, ...fields }
      : random.pick({}, undefined);
  },
  ...fieldsOf(
    "results",
    (hook) =>
      append(hook, "results", { severity: "SEVERITY_NORMAL", message: "note" }),
    {
      severity: (random) =>
        random.pick<unknown>(
          "SEVERITY_UNSPECIFIED",
          "SEVERITY_FATAL",
          "SEVERITY_WARNING",
          9,
        ),
      message: (random) => random.pick("", "a\nb\0", "x".repeat(1_000_000)),
      reason: (random) =>
        random.pick("", "ComposeResources", "x".repeat(100_000)),
      target,
    },
  ),
  context(hook, { random }) {
    hook.copyContext = random.chance(75);
    hook.response.context = random.pick<unknown>(
      { [ENVIRONMENT]: { tier: "huge" } },
      { added: true },
      {
        credentials: random.pick<unknown>(
          null,
          { items: [] },
          { items: [SECRET_KIND] },
        ),
      },
      undefined,
    );
  },
  ...selectorFields("extraResources"),
  ...selectorFields("resources"),
  ...fieldsOf(
    "requirements.schemas",
    (hook) => addSelector(hook, "schemas", "schema", { ...CONFIG_MAP }),
    {
      apiVersion,
      kind,
    },
  ),
  ...fieldsOf(
    "conditions",
    (hook, { random }) => {
      // Crossplane applies conditions even when the response is fatal.
      if (random.chance(30))
        append(hook, "results", {
          severity: "SEVERITY_FATAL",
          message: "failed",
        });
      return append(hook, "conditions", {
        type: "Approved",
        status: "STATUS_CONDITION_TRUE",
        reason: "Review",
      });
    },
    {
      type: (random) => random.pick("Added", "Ready", "Synced", "approved", ""),
      status: (random) =>
        random.pick<unknown>(
          "STATUS_CONDITION_UNSPECIFIED",
          "STATUS_CONDITION_FALSE",
          9,
        ),
      reason: (random) => random.pick("Chosen", ""),
      message: (random) => random.pick("chosen", "x".repeat(100_000)),
      target,
    },
  ),
  output(hook, { random }) {
    hook.response.output = random.pick({}, { value: "x".repeat(300_000) });
  },
};

/** The paths of a message's fields, with the message type of those that are not leaves. */
function* walk(
  message: DescMessage,
  prefix = "",
): Generator<[string, DescMessage?]> {
  for (const field of message.fields) {
    const path = prefix + field.jsonName;
    if (
      field.message === undefined ||
      field.message.typeName.startsWith("google.protobuf.")
    )
      yield [path];
    else {
      yield [path, field.message];
      yield* walk(field.message, `${path}.`);
    }
  }
}

const paths = [...walk(RunFunctionResponseSchema)];

/** The leaf fields of the response, according to the protobuf descriptor. */
export const RESPONSE_FIELDS = paths
  .filter(([, message]) => !message)
  .map(([path]) => path);

/** Adds a field from a future protocol version to the message at a path. */
function unknownFieldMutator(path: string, { typeName }: DescMessage): Mutator {
  const inside = Object.keys(FIELD_MUTATORS).filter((each) =>
    each.startsWith(path),
  );
  return (hook, situation) => {
    // Makes sure that the message exists.
    if (path !== "")
      FIELD_MUTATORS[situation.random.pick(...inside)](hook, situation);
    hook.unknownFieldIn = typeName;
  };
}

export const RESPONSE_MUTATORS: Record<string, Mutator> = {
  ...FIELD_MUTATORS,
  ...Object.fromEntries(
    [["", RunFunctionResponseSchema] as const, ...paths]
      .filter(([, message]) => message)
      .map(([path, message]) => [
        `unknown field in ${path || "the response"}`,
        unknownFieldMutator(path, message),
      ]),
  ),
  "many results"(hook, { random }) {
    for (let left = random.pick(11, 300); left > 0; left -= 1)
      append(hook, "results", {
        severity: "SEVERITY_WARNING",
        reason: `Reason${left}`,
      });
    if (random.chance(30))
      append(hook, "results", {
        severity: "SEVERITY_FATAL",
        message: "failed",
      });
  },
  "many selectors"(hook, { random }) {
    const field = random.pick("resources", "extraResources", "schemas");
    for (let left = random.pick(11, 33, 101); left > 0; left -= 1)
      addSelector(hook, field, `selector-${left}`, { ...CONFIG_MAP });
  },
};
