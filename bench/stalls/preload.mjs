/**
 * Preloaded into the sweep's server, so that the sweep can read its live memory over HTTP. It is
 * JavaScript, because a TypeScript loader would add to that memory.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { isMainThread } from "node:worker_threads";

/** @typedef {Pick<NodeJS.MemoryUsage, "heapUsed" | "external">} LiveMemory */

if (isMainThread) {
  // The main thread's heap has its limit by now. The flag would also override each worker's own.
  setFlagsFromString("--max-old-space-size=0");
  await serveLiveMemory(findCollector());
}

/** V8 exposes `gc` only to contexts that are created while the flag is set. */
function findCollector() {
  setFlagsFromString("--expose-gc");
  /** @type {unknown} */
  const collector = runInNewContext("gc");
  setFlagsFromString("--no-expose-gc");
  return /** @type {() => void} */ (collector);
}

/**
 * Responds to every request with a {@link LiveMemory}, and logs the port in the server's format.
 * @param {() => void} collectGarbage
 */
async function serveLiveMemory(collectGarbage) {
  const server = createServer((_, response) => {
    void liveMemory(collectGarbage).then((memory) =>
      response.end(JSON.stringify(memory)),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (
    server.unref().address()
  );
  process.stderr.write(
    `${JSON.stringify({ msg: "memory probe listening", port })}\n`,
  );
}

/**
 * @param {() => void} collectGarbage
 * @returns {Promise<LiveMemory>}
 */
async function liveMemory(collectGarbage) {
  collectGarbage();
  // Finalizers run between the two collections.
  await nextTurn();
  collectGarbage();
  return process.memoryUsage();
}
