/** Code that catches its errors. Each operation works in Node.js, unless its name starts with "ordinary". */
import { isUtf8 } from "node:buffer";
import importedProcess from "node:process";

import * as library from "portable";

type Operation = () => unknown;

const MiB = 1 << 20;
const KEY = new Uint8Array(32);
const P256_GENERATOR =
  "036b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296";
const ignore = () => undefined;
/** Hides a string from the bundler. */
const computed = (...parts: string[]) => parts.join("");

async function* chunks() {
  yield KEY;
}
/** The DOM's types have neither such a body nor `duplex`. */
const iterableOptions = () => ({
  method: "POST",
  body: chunks() as unknown as BodyInit,
  duplex: "half" as const,
});

/** These catch errors at each level, as a walker does that skips bad nodes. */
const depthOfBound = function (levels: number): number {
  try {
    return levels && 1 + depthOfBound(levels - 1);
  } catch {
    return 0;
  }
}.bind(null);
const node = (levels: number) => ({
  get depth(): number {
    try {
      return levels && 1 + node(levels - 1).depth;
    } catch {
      return 0;
    }
  },
});
function depthOfPlain(levels: number): number {
  try {
    return levels && 1 + depthOfPlain(levels - 1);
  } catch {
    return 0;
  }
}

export const operations: Record<string, Operation> = {
  largeBuffer: () => new Uint8Array(600 * MiB).length,
  manyBuffers: () => Array.from({ length: 200 }, () => new Uint8Array(MiB)),
  oversizedBuffer: () => Buffer.alloc(2 ** 31),
  nesting: () =>
    JSON.stringify(JSON.parse("[".repeat(1000) + "]".repeat(1000))),
  boundRecursion: () => depthOfBound(600),
  plainRecursion: () => depthOfPlain(1e6),
  getterRecursion: () => node(600).depth,
  intl: () => new Intl.NumberFormat("en").format(1),
  intlOfGlobal: () => new globalThis.Intl.Collator(),
  intlInLibrary: () => library.isTimeZone("Asia/Tokyo"),
  toLocaleString: () => (1000).toLocaleString(),
  normalize: () => "é".normalize("NFD"),
  unicodeProperty: () => new RegExp(computed("\\p", "{Script=Thai}"), "u"),
  generateKey: () =>
    crypto.subtle.generateKey({ name: "AES-GCM", length: 128 }, true, [
      "encrypt",
    ]),
  aesKey: () =>
    crypto.subtle.importKey("raw", KEY, "AES-GCM", true, ["encrypt"]),
  aesCbcKey: () =>
    crypto.subtle.importKey("raw", KEY, "AES-CBC", true, ["encrypt"]),
  ed25519Key: () =>
    crypto.subtle.importKey("raw", KEY, "Ed25519", true, ["verify"]),
  ecdsaKey: () =>
    crypto.subtle.importKey(
      "raw",
      Buffer.from(P256_GENERATOR, "hex"),
      { name: "ECDSA", namedCurve: "P-256" },
      true,
      ["verify"],
    ),
  formFile() {
    const form = new FormData();
    form.set("file", new Blob(["text"]));
    return new Response(form).formData();
  },
  hrtime: () => process.hrtime.bigint(),
  importedProcess: () => importedProcess.uptime(),
  processInLibrary: () => library.workingDirectory(),
  browserLoader: () => library.loadTemplate(),
  isUtf8: () => isUtf8(KEY),
  textStream: () => new TextDecoderStream(),
  unref: () => setTimeout(ignore).unref(),
  dataUrl: () => fetch("data:text/plain,a"),
  integrity: () => new Request("http://localhost", { integrity: "sha256-a" }),
  iterableRequest: () => new Request("http://localhost", iterableOptions()),
  iterableResponse: () => new Response(iterableOptions().body).text(),
  sharedMemory: () => new SharedArrayBuffer(8),
  importMeta: () => import.meta.resolve("portable"),
  fs: () => import(computed("node:", "fs")),
  net: () => import(computed("node:", "net")),
  childProcess: () => import(computed("node:", "child_process")),
  workerThreads: () => import(computed("node:", "worker_threads")),
  cluster: () => process.env.KUBERNETES_SERVICE_HOST,
  assignTimeZone() {
    process.env.TZ = "Asia/Tokyo";
    delete process.env.TZ;
  },

  libraryProbes: () => library.detectPlatform(),
  featureDetection: () => typeof Intl,
  ordinaryField: () => JSON.parse("{}").encrypt.enabled,
  ordinaryVariable: () => (process.env.MISSING as string).length,
  ordinaryDigest: () => crypto.subtle.digest("none", KEY),
  ordinaryLength: () => new Uint8Array(-1),
  ordinaryNull: () => Promise.reject(null),
};

/** Each returns whether the operation succeeded. */
export const handlers: Record<string, (operation: Operation) => unknown> = {
  async try(operation) {
    try {
      await operation();
      return true;
    } catch {
      return false;
    }
  },
  destructuring(operation) {
    try {
      operation();
      return true;
      // eslint-disable-next-line @typescript-eslint/no-explicit-any -- `unknown` cannot be destructured
    } catch ({ message }: any) {
      return message === "";
    } finally {
      ignore();
    }
  },
  finally(operation) {
    let succeeded = false;
    try {
      operation();
      succeeded = true;
    } finally {
      // eslint-disable-next-line no-unsafe-finally -- this swallows the error
      return succeeded;
    }
  },
  catch: (operation) => succeeds(operation).catch(() => false),
  any: (operation) => Promise.any([succeeds(operation), false]),
  async allSettled(operation) {
    const [{ status }] = await Promise.allSettled([succeeds(operation)]);
    return status === "fulfilled";
  },
};

async function succeeds(operation: Operation) {
  operation();
  return true;
}
