/**
 * Entry point of the worker thread that redacts and writes recorded requests. Nothing imports it;
 * `record-thread.ts` starts it by file name.
 */
import { parentPort, workerData } from "node:worker_threads";

import { errnoOf, errorText } from "../../common/errors.js";
import { serializeRecording, type RequestHeader } from "./format.js";
import { redactSecrets } from "./redact.js";
import { createRecordStore, type RecordStoreOptions } from "./record-store.js";
import type { RecordJob, RecordReply, RecordResult } from "./record-thread.js";
import { requestJson } from "../secrets/request-json.js";

const options = workerData as RecordStoreOptions;
/** `module run --request` reads files of up to 16 MiB. */
const maxContentBytes = Math.min(16 * 1024 * 1024, options.maxBytes);

const store = createRecordStore(options);

parentPort?.on("message", (job: RecordJob) => {
  const before = performance.eventLoopUtilization();
  const evicted: RequestHeader[] = [];
  const result = record(job, evicted);
  const { active: busyMs } = performance.eventLoopUtilization(before);
  const reply: RecordReply = { result, busyMs, evicted };
  parentPort?.postMessage(reply);
});

function record(
  { header, outcome, bytes }: RecordJob,
  evicted: RequestHeader[],
): RecordResult {
  let content: string;
  try {
    const request = requestJson(bytes);
    const leftOut = redactSecrets(request);
    content = serializeRecording({ ...header, outcome, leftOut, request });
    if (Buffer.byteLength(content) > maxContentBytes)
      throw new Error(`it has more than ${maxContentBytes} bytes as JSON`);
  } catch (thrown) {
    return { kind: "refused", reason: errorText(thrown) };
  }
  try {
    store.write(header, content, (one) => evicted.push(one));
    return { kind: "written" };
  } catch (thrown) {
    return { kind: "error", reason: errnoOf(thrown) };
  }
}
