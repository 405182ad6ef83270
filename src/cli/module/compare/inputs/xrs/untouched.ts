/** The XRs of a Composition that a pull request does not change, while it changes another. */
import { createDiagnostics } from "../../../../common/diagnostics.js";
import { FileError } from "../../../../files/error.js";
import { UNTOUCHED } from "../../samples.js";
import type { SampleResult, Shared } from "./selection.js";

/**
 * The pull request may also edit a file that all XRs get. The gate therefore checks such an XR against
 * its export, if its pipeline can run here. Nothing else about it is reported.
 * @param build returns the XR's samples
 */
export async function untouchedSamples(
  shared: Shared,
  build: (shared: Shared) => Promise<SampleResult[]>,
): Promise<SampleResult[]> {
  const unaffected: SampleResult = { kind: "unaffected", reason: UNTOUCHED };
  if (!shared.compareContext.allowsChanges || !hasSharedFiles(shared))
    return [unaffected];
  const [result] = await build(withoutMessages(shared)).catch(
    (thrown: unknown) => {
      if (thrown instanceof FileError) return [];
      throw thrown;
    },
  );
  if (result?.kind !== "sample") return [unaffected];
  const { sample } = result;
  return sample.isBaseline && sample.missing.length === 0
    ? [{ kind: "sample", sample: { ...sample, isUntouched: true } }]
    : [unaffected];
}

function hasSharedFiles({ compareContext, files, options }: Shared): boolean {
  return (
    (options.crds ?? files.definition ?? compareContext.pool) !== null ||
    Object.keys(files.context).length > 0
  );
}

function withoutMessages(shared: Shared): Shared {
  const { compareContext, files } = shared;
  const note = () => undefined;
  const pool = { ...files.pool, diagnostics: createDiagnostics(note) };
  return {
    ...shared,
    compareContext: { ...compareContext, needs: [] },
    files: { ...files, pool },
    note,
  };
}
