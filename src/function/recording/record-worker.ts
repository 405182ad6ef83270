/**
 * Entry point of the child process that redacts and writes recorded requests. Nothing imports it;
 * `record-process.ts` starts it by file name.
 */
import { writeFileSync } from "node:fs";

import { errnoOf, errorText } from "../../common/errors.js";
import {
  MAX_RECORDING_BYTES,
  serializeRecording,
  type RequestHeader,
} from "./format.js";
import { startMemoryGuard } from "./memory-guard.js";
import { redactSecrets } from "./redact.js";
import { createRecordStore, type RecordStoreOptions } from "./record-store.js";
import type { RecordJob, RecordReply, RecordResult } from "./record-process.js";
import { requestJson } from "../secrets/request-json.js";

// Without a listener, SIGUSR1 opens Node's debugger, and this process holds unredacted requests.
process.on("SIGUSR1", () => undefined);

const options = JSON.parse(process.argv[2] ?? "") as RecordStoreOptions;
const maxContentBytes = Math.min(MAX_RECORDING_BYTES, options.maxBytes);

try {
  // V8 aborts at the heap limit, and a core dump would contain the request's secrets.
  writeFileSync("/proc/self/coredump_filter", "0");
} catch {
  // Only Linux has this setting.
}

const guarded = await startMemoryGuard();
const store = createRecordStore(options);

process.on("message", (job: RecordJob) => {
  const before = performance.eventLoopUtilization();
  const evicted: RequestHeader[] = [];
  const result = guarded(() => record(job, evicted));
  const { active: busyMs } = performance.eventLoopUtilization(before);
  const reply: RecordReply = { result, busyMs, evicted };
  process.send?.(reply);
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
