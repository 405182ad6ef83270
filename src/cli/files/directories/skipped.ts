import type { JsonValue } from "@bufbuild/protobuf";

import { guestfnHint } from "../../../admission/index.js";
import { escaped, listed, quoted } from "../../../common/errors.js";

/** An object's apiVersion and kind. Each is "" if unset. */
interface ObjectType {
  readonly apiVersion: string;
  readonly kind: string;
}

/** Counts skipped documents and steps, so that the report cannot suggest that they were checked. */
export interface SkipCounter {
  /** Counts and names a file or directory that was not read. */
  path(label: string, name: string): void;
  document(type: ObjectType): void;
  /** Counts a skipped Composition or Operation whose mode is not Pipeline. */
  mode(kind: string, mode: JsonValue): void;
  withoutSteps(kind: string): void;
  /** Counts a skipped step under the type of its input. */
  stepWithInput(type: ObjectType): void;
  /** Counts a skipped step under its function name, which is "" if unset. */
  stepThatCalls(functionName: string): void;
  /** Whether any step was skipped. */
  hasSteps(): boolean;
  /** An escaped one-line summary of the counts, or "" if nothing was skipped. */
  text(): string;
}

/** Maximum number of entries in the summary, to keep it readable. */
const MAX_SHOWN = 10;

export function createSkipCounter(): SkipCounter {
  const paths = new Map<string, Set<string>>();
  const documents = new Map<string, number>();
  const steps = new Map<string, number>();
  const countIn = (counts: Map<string, number>) => (label: string) => {
    counts.set(label, (counts.get(label) ?? 0) + 1);
  };
  const count = countIn(documents);
  const countStep = countIn(steps);
  let hint: string | null = null;
  return {
    path(label, name) {
      const names = paths.get(label) ?? new Set();
      paths.set(label, names.add(escaped(name, 4096)));
    },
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
      const named = [...paths].map(
        ([label, names]) =>
          [label, `${names.size} (${listed(names)})`] as const,
      );
      // List documents last, so that a step with a misspelled input type is not cut off.
      const counts = [...named, ...steps, ...documents];
      const shown = counts.slice(0, MAX_SHOWN);
      const others = counts.length - shown.length;
      const items = shown.map(([label, times]) => `${label}: ${times}`);
      if (others > 0) items.push(`and ${others} other kinds`);
      return items.join(", ") + (hint === null ? "" : `; ${hint}`);
    },
  };
}

function typeText({ apiVersion, kind }: ObjectType): string {
  return escaped(`${apiVersion} ${kind}`.trim());
}
