/**
 * The program of the thread that writes recorded requests, where it holds up nobody. Nothing imports it;
 * `record-thread.ts` names it.
 */
import { parentPort, workerData } from "node:worker_threads";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { errnoOf, errorText } from "../../common/errors.js";
import { recordedText } from "./format.js";
import { logXrOf } from "../request.js";
import { leaveOutSecrets } from "./left-out.js";
import { createRecordStore, type RecordStoreOptions } from "./record-store.js";
import type { RecordJob, RecordReply, RecordResult } from "./record-thread.js";
import { requestJson } from "./request-json.js";

/** What `module run --request` reads. */
const maxContentBytes = 16 * 1024 * 1024;

const store = createRecordStore(workerData as RecordStoreOptions);

parentPort?.on("message", (job: RecordJob) => {
  const before = performance.eventLoopUtilization();
  const result = record(job);
  const { active: busyMs } = performance.eventLoopUtilization(before);
  const reply: RecordReply = { result, busyMs };
  parentPort?.postMessage(reply);
});

function record({ about, bytes }: RecordJob): RecordResult {
  let resource: string | null;
  let content: string;
  try {
    const request = requestJson(bytes);
    resource = resourceOf(request);
    const leftOut = leaveOutSecrets(request);
    content = recordedText({ ...about, resource, leftOut, request });
    if (Buffer.byteLength(content) > maxContentBytes)
      throw new Error(`it has more than ${maxContentBytes} bytes as JSON`);
  } catch (thrown) {
    return { kind: "refused", reason: errorText(thrown) };
  }
  const { location, type } = about.module;
  const nowMs = Date.parse(about.time);
  try {
    store.write(`${type} ${location}`, resource ?? "", content, nowMs);
    return { kind: "written" };
  } catch (thrown) {
    return { kind: "error", reason: errnoOf(thrown) };
  }
}

function resourceOf(request: JsonObject): string | null {
  const composite = ["observed", "composite", "resource"];
  const text = (...path: string[]): string => {
    let value: JsonValue | undefined = request;
    for (const name of [...composite, ...path])
      value = (value as JsonObject | null | undefined)?.[name];
    return typeof value === "string" ? value : "";
  };
  const namespace = text("metadata", "namespace");
  return logXrOf(text("kind"), namespace, text("metadata", "name")) ?? null;
}
