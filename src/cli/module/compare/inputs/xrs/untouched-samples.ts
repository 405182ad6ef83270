/** The XRs of a Composition that a pull request does not change, while it changes another. */
import { createDiagnostics } from "../../../../common/diagnostics.js";
import { FileError } from "../../../../files/error.js";
import { untouchedReason } from "../../samples.js";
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
  if (!shared.compareContext.allowsChanges || !hasSharedFiles(shared))
    return unaffected();
  try {
    const [result] = await build(withoutMessages(shared));
    if (result?.kind !== "sample" || !result.sample.isBaseline)
      return unaffected();
    const [obstacle] = result.sample.missing;
    return obstacle === undefined
      ? [{ ...result, sample: { ...result.sample, isUntouched: true } }]
      : unaffected(obstacle);
  } catch (thrown) {
    if (!(thrown instanceof FileError)) throw thrown;
    return unaffected(thrown.message);
  }
}

function unaffected(obstacle?: string): SampleResult[] {
  return [{ kind: "unaffected", reason: untouchedReason(obstacle) }];
}

function hasSharedFiles({ compareContext, files, options }: Shared): boolean {
  return (
    options.crds !== undefined ||
    files.definition !== null ||
    compareContext.pool !== null ||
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
