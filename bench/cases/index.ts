/**
 * The benchmarks, one per file, in the order of the report.
 *
 * Owns: which calls are made and what their figures mean. Never: prints, starts the load client or
 * decides where files lie (../main.ts).
 */
import type { Case } from "../bench.js";
import { isOfGo, type Guests } from "../guests.js";
import { admission } from "./admission.js";
import { besideSpinners } from "./beside-spinners.js";
import { compare } from "./compare.js";
import { deadline } from "./deadline.js";
import { egress } from "./egress.js";
import { burstMemory, hostMemory } from "./host-memory.js";
import { hostile } from "./hostile.js";
import { incremental } from "./incremental.js";
import { languages } from "./languages.js";
import { load } from "./load.js";
import { fence } from "./fence.js";
import { loader } from "./loader.js";
import { memory } from "./memory.js";
import { neighbours } from "./neighbours.js";
import { perMegabyte } from "./per-megabyte.js";
import { presence } from "./presence.js";
import { publishedCode } from "./published-code.js";
import { realGuest } from "./real-guest.js";
import { recording } from "./recording.js";
import { requestHash } from "./request-hash.js";
import { restarts } from "./restarts.js";
import { restricted } from "./restricted.js";
import { signatures } from "./signatures.js";
import { snapshots } from "./snapshots.js";
import { start } from "./start.js";
import { throughput } from "./throughput.js";
import { warm } from "./warm.js";

/** Every benchmark there is for these guests, in the order of the report. */
export function casesFor(guests: Guests): readonly Case[] {
  const { echo, echoComponent, built } = guests;
  return [
    ...languages,
    ...restarts,
    requestHash,
    ...incremental,
    start,
    warm,
    throughput,
    recording,
    perMegabyte,
    admission,
    fence,
    restricted,
    loader,
    signatures,
    presence,
    egress,
    ...built.map(realGuest),
    ...built.filter(isOfGo).map(snapshots),
    ...[echo, echoComponent, ...built].map(load),
    ...built.filter(isOfGo).map(publishedCode),
    ...built.filter(({ name }) => name === "go-sdk").map(compare),
    deadline,
    besideSpinners,
    ...neighbours,
    hostile,
    memory,
    hostMemory,
    burstMemory,
  ];
}
