import { onTestFinished } from "vitest";

import { type Script, serveFunction } from "../../function-server.js";

/** Starts a function's server for the current test. `url` is its argument for `module compare`. */
export async function serve(script: Script) {
  const server = await serveFunction(script);
  onTestFinished(() => server.close());
  return { ...server, url: `grpc://127.0.0.1:${server.port}` };
}
