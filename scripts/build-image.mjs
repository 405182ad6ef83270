// Builds the runtime's image as an archive, without Docker. It contains the output of `npm run
// build`, the production dependencies and Node.
//
//   node scripts/build-image.mjs --output image.tar [--base base.tar]
//
// `--base` is an image with Node, in the format of `docker save`. Without it, the image gets this
// machine's Node and its shared libraries.
import path from "node:path";

import { runScript, UsageError } from "./lib/xpkg/command.mjs";
import {
  checkOutput,
  readImage,
  writeOutput,
} from "./lib/xpkg/given-files.mjs";
import { imageArchive } from "./lib/xpkg/image-archive.mjs";
import { runtimeImage } from "./lib/xpkg/runtime-image.mjs";

const root = path.dirname(import.meta.dirname);

await runScript(
  "node scripts/build-image.mjs --output <image.tar> [--base <image.tar>]",
  { options: { output: { type: "string" }, base: { type: "string" } } },
  ({ values: { output, base } }) => {
    if (output === undefined) throw new UsageError("--output is missing");
    checkOutput(output);
    const below = base === undefined ? null : readImage("--base", base);
    writeOutput(output, imageArchive(runtimeImage(root, below)));
  },
);
