/**
 * Entry point of the Cedar worker thread: loads Cedar, reports readiness, then runs jobs one at a
 * time. Nothing imports this file; `start-worker.ts` refers to it by URL.
 */
import { parentPort } from "node:worker_threads";

import { loadCedar } from "../cedar.js";
import { createEvaluator } from "../evaluator.js";
import type { PolicyJob, WorkerMessage } from "./messages.js";

const { cedar, memoryBytes } = await loadCedar();
const evaluate = createEvaluator(cedar);

parentPort?.on("message", (job: PolicyJob) => {
  post({ kind: "reply", reply: evaluate(job), memoryBytes: memoryBytes() });
});
post({ kind: "ready" });

function post(message: WorkerMessage): void {
  parentPort?.postMessage(message);
}
