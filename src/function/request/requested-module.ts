import type { Admission, ModuleChoice } from "../../admission/index.js";
import type { RequestedModule } from "../../common/ports.js";
import { readInput, type ScannedRequest } from "./request.js";

const UNKNOWN: RequestedModule = { source: null, isTenant: false };

/** The module as far as the Input names it. */
export function requestedModule(choice: ModuleChoice): RequestedModule {
  return choice.kind === "static"
    ? { source: choice.source, isTenant: false }
    : { source: choice.pathText, isTenant: true };
}

/** Most refused Inputs have a valid module, such as one whose limit exceeds a lowered flag. */
export function moduleOfRefusedInput(
  request: ScannedRequest | undefined,
  admission: Admission,
): RequestedModule {
  if (request === undefined) return UNKNOWN;
  try {
    return requestedModule(admission.readModuleOnly(readInput(request)));
  } catch {
    return UNKNOWN;
  }
}
