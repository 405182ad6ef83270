import { fork } from "node:child_process";

import { expect, it, onTestFinished, vi } from "vitest";

import { createRecordProcess } from "../../../src/function/recording/record-process.js";
import { bundled } from "../../support/bundled.js";
import { tempDir } from "../../support/harness/workspace.js";
import { realClock, requestBytes } from "../fixtures.js";

vi.mock("node:child_process", { spy: true });
const childProcess = await vi.importActual("node:child_process");

const JOB = {
  header: {
    time: new Date().toISOString(),
    resource: "XApp/a",
    module: { type: "Path", location: "a", digest: `sha256:${"0".repeat(64)}` },
  },
  outcome: "ok",
  bytes: requestBytes(),
};

/** The source tree has no `record-worker.js`, so the child runs `program` instead. */
function start(program: string) {
  const children = [];
  vi.mocked(fork).mockImplementation((_, args, options) => {
    children.push(childProcess.fork(program, args, options));
    return children.at(-1);
  });
  const store = { dir: tempDir(), maxPerModule: 1, maxBytes: 1e6 };
  const recorder = createRecordProcess(store, realClock);
  onTestFinished(() => recorder.close());
  return { children, write: async () => (await recorder.write(JOB)).result };
}

it("retries a request in a new child if one that has written others is killed", async () => {
  const worker = bundled("src/function/recording/record-worker.ts");
  const { children, write } = start(worker);
  await write();

  children[0].kill("SIGKILL");

  expect(await write()).toEqual({ kind: "written" });
  expect(children).toHaveLength(2);
});

it("reports a child that cannot start as an error, and does not refuse the request", async () => {
  const { write } = start("missing.js");

  expect(await write()).toEqual({
    kind: "error",
    reason: "the recorder exited with code 1",
  });
});
