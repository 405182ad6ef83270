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
  supplyingFlags,
  unmetRequirements,
} from "../../../pipeline/requirements.js";
import {
  requirementText,
  type UnmetRequirement,
  withSelectors,
} from "../needs.js";

export interface Unmet {
  /** If there are any, the response is not final. */
  readonly unmet: readonly UnmetRequirement[];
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
  const all = unmetRequirements(given, response, completed);
  const selectors = new Map(all.length === 0 ? [] : selectorsOf(response));
  const unmet = withSelectors(all, selectors).filter(
    ({ selector }) => !isCreatedLater(selector, pool),
  );
  return pool?.isComplete
    ? { unmet: [], unmatched: [], assumedAbsent: unmet.map(requirementText) }
    : { unmet, unmatched: unmet.flatMap(({ selector }) => selector ?? []) };
}

export function unmetText(unmet: readonly UnmetRequirement[]): string {
  return `requires ${listed(unmet.map(requirementText))}, which the request does not include: pass it with ${supplyingFlags(unmet)}, or pass --allow-unmatched if it does not exist`;
}

/** Whether the files have a match, which is known not to exist when the XR is created. */
function isCreatedLater(
  selector: Selector | undefined,
  pool: Pool | null,
): boolean {
  if (selector === undefined || pool?.absent === undefined) return false;
  return find(selector, { ...pool, absent: undefined }).items.length > 0;
}
