/**
 * A child process that uses the stores. temporary-file-processes.test.ts starts it and sends it
 * commands over IPC, one at a time.
 */
import { pathToFileURL } from "node:url";
import { errorText } from "../../../src/common/errors.js";
import { createAccessStore } from "../../../src/loader/store/access-store.js";
import { createBlobStore } from "../../../src/loader/store/blob-store.js";
import { createPointerStore } from "../../../src/loader/store/pointer-store.js";
import type { Clock, Digest, Logger } from "../../../src/common/ports.js";
import { chunksOf } from "./store-content.js";
import { sha256 } from "../../support/digest.js";

export const STEPS = ["created", "written", "synced", "renamed"] as const;

export type Command = { readonly cacheDir: string } & (
  | {
      /**
       * For each write step, starts writing a blob and a tag resolution named after the step, and
       * pauses both writes at that step.
       */
      readonly do: "stop-at-every-step";
    }
  | {
      /** Responds with each blob's path or error. */
      readonly do: "write-blobs";
      readonly texts: readonly string[];
      readonly concurrent: boolean;
    }
  | {
      /** Responds with the result of the write. */
      readonly do: "write-pointer";
      readonly key: string;
      readonly digest: Digest;
      readonly atMs: number;
    }
  | { readonly do: "record-access"; readonly location: string }
);

const silent: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silent,
};
const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

async function execute(command: Command): Promise<unknown> {
  const { cacheDir } = command;
  switch (command.do) {
    case "stop-at-every-step":
      await stopAtEveryStep(cacheDir);
      return null;
    case "write-blobs":
      return writeBlobs(cacheDir, command.texts, command.concurrent);
    case "write-pointer": {
      const { key, digest, atMs } = command;
      const store = createPointerStore(cacheDir, clock, silent);
      return store.write(key, digest, atMs);
    }
    case "record-access": {
      const key = {
        location: command.location,
        digest: sha256("module"),
        identity: "anonymous",
      };
      await createAccessStore(cacheDir, clock, silent).record(key, Date.now());
      return null;
    }
  }
}

/** Keeps the paused writes reachable, because garbage collection would close their files. */
const held: (() => void)[] = [];

async function stopAtEveryStep(cacheDir: string): Promise<void> {
  await Promise.all(
    STEPS.flatMap((step) => {
      const stopped = (begin: (onStep: OnStep) => Promise<unknown>) =>
        new Promise<void>((resolve, reject) => {
          begin((now) => {
            if (now !== step) return Promise.resolve();
            resolve();
            return new Promise<void>((resume) => held.push(resume));
          }).catch(reject);
        });
      return [
        stopped((onStep) =>
          createBlobStore({ cacheDir, onStep }, clock, silent).write(
            sha256(step),
            chunksOf(step),
          ),
        ),
        stopped((onStep) =>
          createPointerStore(cacheDir, clock, silent, onStep).write(
            step,
            sha256(step),
            Date.now(),
          ),
        ),
      ];
    }),
  );
}

type OnStep = (step: (typeof STEPS)[number]) => Promise<void>;

async function writeBlobs(
  cacheDir: string,
  texts: readonly string[],
  concurrent: boolean,
): Promise<readonly string[]> {
  const store = createBlobStore({ cacheDir }, clock, silent);
  const write = (text: string) =>
    store.write(sha256(text), chunksOf(text)).then(
      ({ filePath }) => filePath,
      (error: unknown) => errorText(error),
    );
  if (concurrent) return Promise.all(texts.map(write));
  const results: string[] = [];
  for (const text of texts) results.push(await write(text));
  return results;
}

if (import.meta.url === pathToFileURL(String(process.argv[1])).href) {
  process.on("message", (message) => {
    execute(message as Command).then(
      (result) => process.send?.({ result }),
      (error: unknown) => process.send?.({ failure: errorText(error) }),
    );
  });
  process.send?.({ result: "ready" });
}
