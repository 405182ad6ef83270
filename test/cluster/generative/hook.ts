/** A hook's behaviour in one step of a case, and its encoding as a script. */
import { fromJson, toBinary } from "@bufbuild/protobuf";
import { WireType } from "@bufbuild/protobuf/wire";

import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { type ReplayOptions, replayScript } from "../replay-module.js";
import {
  CONFIG_MAP,
  type PlatformState,
  type Scope,
  TENANT,
} from "./platform.js";
import type { Random } from "./random.js";

export interface Hook extends ReplayOptions {
  /** The names of the mutators that were applied. A well-behaved hook has none. */
  mutations: string[];
  /** A partial RunFunctionResponse in protobuf JSON, merged over the fields copied from the request. */
  response: { desired: { resources: Record<string, DesiredResource> } };
  /** The message type that gets an unknown field. */
  unknownFieldIn?: string;
}

interface DesiredResource {
  resource?: object;
  ready?: string | number;
}

/** Inputs available to a mutator. A real hook could read them from its XR, or guess them. */
export interface Situation {
  random: Random;
  scope: Scope;
  previous: PlatformState;
  current: PlatformState;
  next: PlatformState;
}

export type Mutator = (hook: Hook, situation: Situation) => void;

/** A valid resource of a permitted kind. */
export function wellFormed(type: { kind: string }, value: string) {
  const body = type.kind === CONFIG_MAP.kind ? "data" : "spec";
  const resource = {
    ...type,
    metadata: { namespace: TENANT },
    [body]: { value },
  };
  return { resource, ready: "READY_TRUE" };
}

export function hookScript(hook: Hook): string {
  const message = fromJson(RunFunctionResponseSchema, hook.response, {
    recursionLimit: Infinity,
  });
  if (hook.unknownFieldIn) addUnknownField(message, hook.unknownFieldIn);
  return replayScript(
    "hook",
    toBinary(RunFunctionResponseSchema, message),
    hook,
  );
}

function addUnknownField(value: unknown, typeName: string): void {
  if (typeof value !== "object" || value === null) return;
  for (const child of Object.values(value)) addUnknownField(child, typeName);
  if (value.$typeName !== typeName) return;
  const data = Buffer.from("\x06future");
  value.$unknown = [{ no: 15, wireType: WireType.LengthDelimited, data }];
}
