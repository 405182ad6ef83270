/**
 * The imports of a module's engine during the build. They are deterministic, so that the module is reproducible, and
 * they give the function no access to the machine. The signatures are those of the component model's canonical ABI.
 */
import { createHash } from "node:crypto";

import {
  fromBinary,
  fromJson,
  toBinary,
  toJsonString,
} from "@bufbuild/protobuf";
import { StructSchema } from "@bufbuild/protobuf/wkt";

/** Tells environment.js that the build is the caller. A step cannot set a variable with this name. */
const TRACE_VARIABLE = "=trace";
const REALTIME_CLOCK = 0;
const BAD_FILE = 8;
const WORD = 4;

/** Ends a call that needs more than the build can provide. Its message continues "the function …". */
export class Unavailable extends Error {}

export class Host {
  /** @type {any} The instance's exports. */
  exports;
  /** What the function has printed. */
  output = "";
  usedRandom = false;
  /** @type {string[]} The names of the step's variables. */
  variables = [];
  /** @type {Map<number, bigint>} The deadline of each pending timer, by its handle. */
  timers = new Map();

  #startedAtNs;
  /** Time passes only while the function waits. The engine takes 0 for "no time". */
  #elapsedNs = 1n;
  #lastHandle = 0;
  #randomState = 1;

  /** @param {Date} startedAt */
  constructor(startedAt) {
    this.#startedAtNs = BigInt(startedAt.getTime()) * 1_000_000n;
  }

  /**
   * @param {{ module: string, name: string }} description
   * @returns {Function}
   */
  importFor({ module, name }) {
    const action = module.startsWith("wasi:http/")
      ? "uses HTTP"
      : `needs ${name}`;
    return (
      this.#functions[name] ??
      (() => {
        throw new Unavailable(action);
      })
    );
  }

  /** @type {Record<string, (...args: any[]) => unknown>} */
  #functions = {
    log: (_level, message, length, fields) => {
      if (String(this.#bytes(message, length)) !== "wasmfn.denied") return;
      const reason = this.readList(fields + 6 * WORD);
      throw new Unavailable(`attempts a denied operation: ${reason}`);
    },
    "struct-to-json": (address, length, result) => {
      const struct = fromBinary(StructSchema, this.#bytes(address, length));
      this.#store(
        result,
        0,
        ...this.allocate(toJsonString(StructSchema, struct)),
      );
    },
    "struct-from-json": (address, length, result) => {
      const json = JSON.parse(String(this.#bytes(address, length)));
      const bytes = toBinary(StructSchema, fromJson(StructSchema, json));
      this.#store(result, 0, ...this.allocate(bytes));
    },
    "get-environment": (result) => {
      const names = [TRACE_VARIABLE, ...this.variables];
      const pairs = names.flatMap((name) => [
        ...this.allocate(name),
        ...this.allocate("true"),
      ]);
      this.#store(result, this.#allocateWords(pairs), names.length);
    },
    "get-random-bytes": (length, result) =>
      this.#store(result, ...this.allocate(this.#random(Number(length)))),
    "get-random-u64": () => this.#random(8).readBigUInt64LE(),
    // The engine's seeds for hash tables, which the function cannot observe.
    random_get: (address, length) =>
      void this.memory.fill(1, address, address + length),
    now: () => this.#elapsedNs,
    "subscribe-instant": (deadline) => this.#addTimer(deadline),
    "subscribe-duration": (delay) => this.#addTimer(this.#elapsedNs + delay),
    "[resource-drop]pollable": (handle) => this.timers.delete(handle),
    poll: (handles, count, result) =>
      this.#store(result, this.#allocateWords([this.#wait(handles, count)]), 1),
    clock_time_get: (clock, _precision, result) => {
      const origin = clock === REALTIME_CLOCK ? this.#startedAtNs : 0n;
      this.memory.writeBigUInt64LE(origin + this.#elapsedNs, result);
    },
    fd_write: (_file, vectors, count, result) => {
      const bytes = Buffer.concat(
        Array.from({ length: count }, (_, at) =>
          this.readList(vectors + at * 2 * WORD),
        ),
      );
      this.output += bytes;
      this.#store(result, bytes.length);
    },
    // As in the runtime, stdout is not a terminal.
    fd_fdstat_get: () => BAD_FILE,
  };

  /** @returns {Buffer} valid until the memory grows */
  get memory() {
    return Buffer.from(this.exports.memory.buffer);
  }

  /**
   * After a call, the engine frees everything from `cabi_realloc`, also the results of WASI that it has freed already.
   * That corrupts the heap for the next call, so this uses the allocator that keeps no list.
   *
   * @param {string | Uint8Array} content
   * @returns {[address: number, length: number]} a copy in the module's memory
   */
  allocate(content) {
    const bytes = Buffer.from(content);
    const address = this.exports.cabi_realloc_adapter(0, 0, WORD, bytes.length);
    this.memory.set(bytes, address);
    return [address, bytes.length];
  }

  /**
   * @param {number} at where its address and length are stored
   * @returns {Buffer}
   */
  readList(at) {
    const { memory } = this;
    return this.#bytes(memory.readUInt32LE(at), memory.readUInt32LE(at + WORD));
  }

  /**
   * @param {number} address
   * @param {number} length
   * @returns {Buffer} a copy
   */
  #bytes(address, length) {
    return Buffer.from(this.memory.subarray(address, address + length));
  }

  /**
   * @param {number} address
   * @param {number[]} words
   * @returns {void}
   */
  #store(address, ...words) {
    for (const [index, word] of words.entries())
      this.memory.writeUInt32LE(word, address + index * WORD);
  }

  /**
   * @param {number[]} words
   * @returns {number} their address
   */
  #allocateWords(words) {
    const [address] = this.allocate(new Uint8Array(words.length * WORD));
    this.#store(address, ...words);
    return address;
  }

  /**
   * No module keeps these values, so they only have to vary, and to be the same for each instance.
   *
   * @param {number} length
   * @returns {Buffer}
   */
  #random(length) {
    this.usedRandom = true;
    this.#randomState += 1;
    return createHash("shake128", { outputLength: length })
      .update(String(this.#randomState))
      .digest();
  }

  /**
   * @param {bigint} deadline
   * @returns {number} its handle
   */
  #addTimer(deadline) {
    this.#lastHandle += 1;
    this.timers.set(this.#lastHandle, deadline);
    return this.#lastHandle;
  }

  /**
   * @param {number} handles the address of a list
   * @param {number} count
   * @returns {number} the index of the earliest timer
   */
  #wait(handles, count) {
    const deadlines = Array.from(
      { length: count },
      (_, at) =>
        this.timers.get(this.memory.readUInt32LE(handles + at * WORD)) ?? 0n,
    );
    const earliest = deadlines.reduce((a, b) => (b < a ? b : a));
    if (earliest > this.#elapsedNs) this.#elapsedNs = earliest;
    return deadlines.indexOf(earliest);
  }
}
