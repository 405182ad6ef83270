import { readFile } from "node:fs/promises";
import { setTimeout as delay } from "node:timers/promises";

import {
  Client,
  credentials,
  type ChannelCredentials,
  type ServiceError,
} from "@grpc/grpc-js";

import { ECHO_SMALL } from "../echo-methods.js";
import { ascending } from "../percentile.js";
import { SERVER_NAME, type Identity } from "./identities.js";

/** Probe latencies, in ascending order. */
export interface ProbeFigures {
  readonly healthUs: readonly number[];
  /** Latencies of an idle echo server: the delay that this client and the machine add. */
  readonly echoUs: readonly number[];
  /** Health checks that failed or did not return SERVING. */
  readonly errors: number;
}

export interface ProbeOptions {
  readonly address: string;
  readonly identity: Identity;
  readonly echoAddress: string;
  readonly durationMs: number;
}

const HEALTH_CHECK = "/grpc.health.v1.Health/Check";
/** A HealthCheckResponse of SERVING. */
const SERVING = Buffer.from([8, 1]);
const EVERY_MS = 20;
const DEADLINE_MS = 5_000;

/**
 * Calls the function's gRPC health service and an echo server at a fixed rate. It does not wait for
 * earlier responses, because that would hide slow periods (coordinated omission).
 */
export async function probeHealth(
  options: ProbeOptions,
): Promise<ProbeFigures> {
  const health = new Client(
    options.address,
    await clientTls(options.identity),
    {
      "grpc.ssl_target_name_override": SERVER_NAME,
    },
  );
  const echo = new Client(options.echoAddress, credentials.createInsecure());
  try {
    // Connects first, so that connection time is not measured.
    await Promise.all([
      timeCall(health, HEALTH_CHECK),
      timeCall(echo, ECHO_SMALL),
    ]);
    const checks: Promise<TimedResponse>[] = [];
    const echoes: Promise<TimedResponse>[] = [];
    const endAtMs = performance.now() + options.durationMs;
    while (performance.now() < endAtMs) {
      checks.push(timeCall(health, HEALTH_CHECK));
      echoes.push(timeCall(echo, ECHO_SMALL));
      await delay(EVERY_MS);
    }
    const all = await Promise.all(checks);
    return {
      healthUs: ascending(all.map(({ elapsedUs }) => elapsedUs)),
      echoUs: ascending(
        (await Promise.all(echoes)).map(({ elapsedUs }) => elapsedUs),
      ),
      errors: all.filter(({ bytes }) => bytes?.equals(SERVING) !== true).length,
    };
  } finally {
    health.close();
    echo.close();
  }
}

async function clientTls({ client }: Identity): Promise<ChannelCredentials> {
  const [ca, key, cert] = await Promise.all(
    [client.ca, client.key, client.cert].map((file) => readFile(file)),
  );
  // OpenSSL rejects Crossplane's certificates as self-signed. The Go load client verifies them
  // instead.
  return credentials.createSsl(ca, key, cert, { rejectUnauthorized: false });
}

interface TimedResponse {
  readonly elapsedUs: number;
  /** `null` when the call failed. */
  readonly bytes: Buffer | null;
}

function timeCall(client: Client, method: string): Promise<TimedResponse> {
  return new Promise((resolve) => {
    const startedMs = performance.now();
    client.makeUnaryRequest<Buffer, Buffer>(
      method,
      (bytes) => bytes,
      (bytes) => bytes,
      Buffer.alloc(0),
      { deadline: Date.now() + DEADLINE_MS },
      (error: ServiceError | null, bytes) => {
        const elapsedUs = Math.round((performance.now() - startedMs) * 1000);
        resolve({ elapsedUs, bytes: error === null ? (bytes ?? null) : null });
      },
    );
  });
}
