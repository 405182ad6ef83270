/** Allocates 300 MB, drops it and calls `returnMemory`. Started by process.test.ts. */
import { setTimeout as delay } from "node:timers/promises";

import { returnMemory } from "../../src/engine/process.js";

const megabytes = () => Math.round(process.memoryUsage.rss() / 1e6);

const before = megabytes();
let buffers = Array.from({ length: 5_000 }, () => Buffer.alloc(60_000, 1));
const full = megabytes();
buffers = buffers.slice(-1);
// V8 frees the buffers on another thread, which a busy machine can delay past the trim.
for (let attempt = 0; attempt < 50 && megabytes() - before >= 60; attempt++) {
  returnMemory();
  await delay(100);
}
console.log(
  JSON.stringify({ before, full, after: megabytes() }),
  buffers.length,
);
