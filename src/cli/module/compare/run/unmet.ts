/** The requirements of a response that the files cannot meet. */
import { listed } from "../../../../common/errors.js";
import type {
  RunFunctionRequest,
  RunFunctionResponse,
} from "../../../../gen/run_function_pb.js";
import type { Selector } from "../../../pipeline/composition.js";
import {
  find,
  type Pool,
  selectorsOf,
  unmetRequirements,
} from "../../../pipeline/requirements.js";
import { requirementText } from "../needs.js";

export interface Unmet {
  /** Describes each requirement that was not met. If there are any, the response is not final. */
  readonly unmet: readonly string[];
  /** The selectors of the resources to export. */
  readonly unmatched: readonly Selector[];
  /** The requirements that `--allow-unmatched` removed from `unmet`. */
  readonly assumedAbsent?: readonly string[];
}

/**
 * @param completed `given` with the resources that the files supplied
 * @throws RenderError answer-invalid
 */
export function findUnmet(
  given: RunFunctionRequest,
  response: RunFunctionResponse,
  completed: RunFunctionRequest,
  pool: Pool | null,
): Unmet {
  const names = unmetRequirements(given, response, completed);
  const selectors = new Map(names.length === 0 ? [] : selectorsOf(response));
  const open = names.filter(
    (name) => !isCreatedLater(selectors.get(name), pool),
  );
  const unmet = open.map((name) => requirementText(name, selectors.get(name)));
  return pool?.isComplete
    ? { unmet: [], unmatched: [], assumedAbsent: unmet }
    : { unmet, unmatched: open.flatMap((name) => selectors.get(name) ?? []) };
}

export function unmetText(unmet: readonly string[]): string {
  return `requires ${listed(unmet)}, which the request does not include: pass it with --required-resources, or pass --allow-unmatched if it does not exist`;
}

/** Whether the files have a match, which is known not to exist when the XR is created. */
function isCreatedLater(
  selector: Selector | undefined,
  pool: Pool | null,
): boolean {
  if (selector === undefined || pool?.absent === undefined) return false;
  return find(selector, { ...pool, absent: undefined }).items.length > 0;
}
