import { fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";

import { expect, it, onTestFinished } from "vitest";

import { serializeRecording } from "../../../src/function/recording/format.js";
import { createRecordStore } from "../../../src/function/recording/record-store.js";
import { createRecorder } from "../../../src/function/recording/recorder.js";
import { bundled } from "../../support/bundled.js";
import { tempDir } from "../../support/harness/workspace.js";
import { requestBytes } from "../fixtures.js";

it("refuses a directory that cannot be created", () => {
  expect(() => createRecorder({ dir: "/dev/null/dir" }, {})).toThrow(
    '--record-dir "/dev/null/dir" cannot be used',
  );
});

it("records no request that is larger than the directory's limit, and keeps requests out of core dumps", async () => {
  const program = bundled("src/function/recording/record-worker.ts");
  const options = JSON.stringify({ dir: tempDir(), maxBytes: 100 });
  const worker = fork(program, [options], {
    execArgv: [],
    serialization: "advanced",
  });
  onTestFinished(() => worker.kill());

  worker.send({ header: { module: {} }, bytes: requestBytes() });

  const [{ result }] = await once(worker, "message");
  expect(result.reason).toBe("it has more than 100 bytes as JSON");
  if (process.platform === "linux")
    expect(readFileSync(`/proc/${worker.pid}/coredump_filter`, "utf8")).toBe(
      "00000000\n",
    );
});

it("opens no debugger on SIGUSR1", async () => {
  const program = bundled("src/function/recording/record-worker.ts");
  const options = JSON.stringify({ dir: tempDir(), maxBytes: 100 });
  const worker = fork(program, [options], {
    execArgv: ["--inspect-port=0"],
    serialization: "advanced",
    stdio: "pipe",
  });
  onTestFinished(() => worker.kill());
  let stderr = "";
  worker.stderr.on("data", (chunk) => (stderr += chunk));
  const record = () => {
    worker.send({ header: { module: {} }, bytes: requestBytes() });
    return once(worker, "message");
  };
  await record();

  worker.kill("SIGUSR1");
  await delay(300);
  await record();

  expect(stderr).toBe("");
});

it("reports an evicted file without parsing its request", () => {
  const store = createRecordStore({
    dir: tempDir(),
    maxPerModule: 1,
    maxBytes: 1e6,
  });
  const module = {
    type: "Path",
    location: "a",
    digest: `sha256:${"0".repeat(64)}`,
  };
  const evicted: string[] = [];

  for (const resource of ['a,"request":', "b"]) {
    const header = { time: new Date().toISOString(), resource, module };
    const content = serializeRecording({
      ...header,
      outcome: "ok",
      leftOut: [],
      request: {},
    });
    store.write(header, `${content}not JSON`, (one) =>
      evicted.push(one.resource),
    );
  }

  expect(evicted).toEqual(['a,"request":']);
});
