import { once } from "node:events";
import { Worker } from "node:worker_threads";

import { expect, it, onTestFinished } from "vitest";

import { createRecorder } from "../../../src/function/recording/recorder.js";
import { bundled } from "../../support/bundled.js";
import { tempDir } from "../../support/harness/workspace.js";
import { requestBytes } from "../fixtures.js";

it("refuses a directory that cannot be created", () => {
  expect(() => createRecorder({ dir: "/dev/null/dir" }, {})).toThrow(
    '--record-dir "/dev/null/dir" cannot be used',
  );
});

it("records no request that is larger than the directory's limit", async () => {
  const program = bundled("src/function/recording/record-worker.ts");
  const workerData = { dir: tempDir(), maxBytes: 100 };
  const worker = new Worker(program, { execArgv: [], workerData });
  onTestFinished(() => worker.terminate());

  worker.postMessage({ header: { module: {} }, bytes: requestBytes() });

  const [{ result }] = await once(worker, "message");
  expect(result.reason).toBe("it has more than 100 bytes as JSON");
});
