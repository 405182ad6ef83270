import { type LoaderError, refuse } from "../../error.js";

/** @param reason completes the sentence "the layer's tar archive …" */
export function badArchive(reason: string): LoaderError {
  return refuse("artifact-invalid", `the layer's tar archive ${reason}`);
}
