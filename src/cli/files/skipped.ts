import type { JsonValue } from "@bufbuild/protobuf";

import { guestfnHint } from "../../admission/index.js";
import { escaped, quoted } from "../../common/errors.js";

/** What an object says it is; texts are empty where it says nothing. */
interface ObjectType {
  readonly apiVersion: string;
  readonly kind: string;
}

/** Counts what was left alone, so that nobody takes it for judged. */
export interface PassedOver {
  document(type: ObjectType): void;
  /** A Composition, or what else has steps, of this mode. */
  mode(kind: string, mode: JsonValue): void;
  withoutSteps(kind: string): void;
  /** A step, told by what its input says it is. */
  stepWithInput(type: ObjectType): void;
  /** A step, told by its function; "" when it names none. */
  stepThatCalls(functionName: string): void;
  /** Whether there was any step. */
  hasSteps(): boolean;
  /** What and how many, on one line and escaped; "" = nothing. */
  text(): string;
}

/** A line is read by people. */
const MAX_SHOWN = 10;

export function createPassedOver(): PassedOver {
  const documents = new Map<string, number>();
  const steps = new Map<string, number>();
  const countIn = (counts: Map<string, number>) => (what: string) => {
    counts.set(what, (counts.get(what) ?? 0) + 1);
  };
  const count = countIn(documents);
  const countStep = countIn(steps);
  let hint: string | null = null;
  return {
    document(type) {
      const text = typeText(type);
      hint ??= guestfnHint({ apiVersion: type.apiVersion });
      count(
        text === ""
          ? "documents without apiVersion and kind"
          : `documents of ${text}`,
      );
    },
    mode(kind, mode) {
      const text =
        typeof mode === "string" ? quoted(mode) : escaped(JSON.stringify(mode));
      count(`${kind}s of mode ${text}`);
    },
    withoutSteps(kind) {
      count(`${kind}s without pipeline steps`);
    },
    stepWithInput(type) {
      const text = typeText(type);
      hint ??= guestfnHint({ apiVersion: type.apiVersion });
      countStep(
        text === ""
          ? "steps whose input has no apiVersion and kind"
          : `steps with an input of ${text}`,
      );
    },
    stepThatCalls(functionName) {
      countStep(
        functionName === ""
          ? "steps that call no function"
          : `steps that call ${quoted(functionName)}`,
      );
    },
    hasSteps: () => steps.size > 0,
    text() {
      // A misspelt step is looked for among the steps.
      const counts = [...steps, ...documents];
      const shown = counts.slice(0, MAX_SHOWN);
      const others = counts.length - shown.length;
      const items = shown.map(([what, times]) => `${what}: ${times}`);
      if (others > 0) items.push(`and ${others} other kinds`);
      return items.join(", ") + (hint === null ? "" : `; ${hint}`);
    },
  };
}

function typeText({ apiVersion, kind }: ObjectType): string {
  return escaped(`${apiVersion} ${kind}`.trim());
}
