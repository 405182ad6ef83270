// Prints the release notes, or fails if the tag does not match the version.
//
//   node scripts/release-notes.mjs --tag v0.1.0 [--package <reference with digest>] [<file>…]
import path from "node:path";

import { releaseNotes } from "./lib/release-notes.mjs";
import { runScript, UsageError } from "./lib/xpkg/command.mjs";

const root = path.dirname(import.meta.dirname);

await runScript(
  "node scripts/release-notes.mjs --tag <v…> [--package <reference with digest>] [<file>…]",
  {
    allowPositionals: true,
    options: {
      tag: { type: "string" },
      package: { type: "string", multiple: true },
    },
  },
  ({ values: { tag, package: references = [] }, positionals: files }) => {
    if (tag === undefined) throw new UsageError("--tag is missing");
    process.stdout.write(releaseNotes(root, tag, references, files));
  },
);
