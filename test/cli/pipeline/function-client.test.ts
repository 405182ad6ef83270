import { createServer } from "node:net";

import { status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { freePort } from "../../support/harness/free-port.js";
import {
  functionsYaml,
  run,
  serve,
  useRig,
  write,
} from "../render/fixtures.js";

useRig();

describe("cli/render: function call failures", () => {
  it("reports an unreachable function with its address", async () => {
    const port = await freePort();

    const { code, stdout, stderr } = await run("--target", `127.0.0.1:${port}`);

    expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
    expect(stderr).toMatch(
      new RegExp(
        `^render: cannot run pipeline step "step-1": cannot reach the function "fn" at 127\\.0\\.0\\.1:${port}: is it running with --insecure\\? \\(.*ECONNREFUSED 127\\.0\\.0\\.1:${port}\\); or .* --function-module "fn=<file or OCI reference>"\n$`,
      ),
    );
  });

  it("connects to the target in the Function's annotation", async () => {
    const port = await freePort();
    await write(
      "functions.yaml",
      `${functionsYaml}    render.crossplane.io/runtime-development-target: dns:///127.0.0.1:${port}\n`,
    );

    const { stderr } = await run();

    expect(stderr).toContain(`at 127.0.0.1:${port}`);
  });

  it("fails after --timeout", async () => {
    const silent = createServer();
    await new Promise<void>((resolve) => {
      silent.listen(0, "127.0.0.1", resolve);
    });
    const { port } = silent.address() as { port: number };

    const { code, stderr } = await run(
      `--target=127.0.0.1:${port}`,
      "--timeout=200ms",
    );
    silent.close();

    expect(code).toBe(2);
    expect(stderr).toBe(
      `render: cannot run pipeline step "step-1": the function "fn" at 127.0.0.1:${port} did not respond within the --timeout of 200ms\n`,
    );
  });

  it("reports a gRPC error by its status name", async () => {
    await serve(() => ({
      code: status.INVALID_ARGUMENT,
      details: "bad\nyou",
    }));

    const { code, stderr } = await run();

    expect(code).toBe(2);
    expect(stderr).toMatch(
      /the function "fn" at [0-9.:]+ failed: INVALID_ARGUMENT: bad\\u000ayou\n$/,
    );
  });

  it("refuses a response that is not a valid RunFunctionResponse", async () => {
    await serve(() => new Uint8Array([0x0a, 0x05, 0x01]));

    const { code, stderr } = await run();

    expect(code).toBe(2);
    expect(stderr).toMatch(/returned an invalid RunFunctionResponse: /);
  });

  it("refuses a response above Crossplane's size limit", async () => {
    await serve(() => ({ context: { big: "x".repeat(5 * 1024 * 1024) } }));

    const { code, stderr } = await run();

    expect(code).toBe(2);
    expect(stderr).toContain("failed: RESOURCE_EXHAUSTED: ");
  });
});
