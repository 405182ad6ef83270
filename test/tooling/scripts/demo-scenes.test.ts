import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { SCENES } from "../../../scripts/lib/demo/scenes.js";

const COMPOSED = {
  exitCode: 0,
  stdout: "kind: ConfigMap\nmetadata: { name: world }\n",
  stderr: "",
};
const failure = (stderr: string) => ({ exitCode: 1, stdout: "", stderr });
const COMPILING = failure(
  "module is still compiling: the request's deadline passed, compilation continues in the background",
);
const TIMEOUT = failure("it ran longer than --module-timeout allows: 2s");
const OUT_OF_MEMORY = failure("it ran out of memory");
const [coldStart, refusal, , limits] = SCENES;

let output: string;

beforeEach(() => {
  output = "";
  vi.useFakeTimers();
  vi.spyOn(console, "log").mockImplementation(
    (line) => (output += `${line}\n`),
  );
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

describe("scripts/lib/demo/scenes on a busy machine", () => {
  it("waits for a compile however long it takes, and prints the whole wait", async () => {
    const results = [...Array(30).fill(COMPILING), COMPOSED, COMPOSED];

    expect(await play(coldStart, results)).toEqual({
      isExpected: true,
      calls: 32,
    });
    expect(output).toContain("The demo is waiting for the module");
    expect(output).toContain("The cold call took 1860.0 s");
  });

  it.each([
    "the function did not respond within the --timeout of 1m",
    "127.0.0.1:5000: no response in time",
    "the request's deadline passed during the run: deadline exceeded",
    TIMEOUT.stderr,
  ])("calls again after `%s`", async (stderr) => {
    const results = [failure(stderr), COMPOSED, COMPOSED];

    expect((await play(coldStart, results)).isExpected).toBe(true);
  });

  it("calls again if the growing module times out before its memory limit", async () => {
    const results = [TIMEOUT, TIMEOUT, OUT_OF_MEMORY];

    expect(await play(limits, results)).toEqual({ isExpected: true, calls: 3 });
  });

  it("gives up on a module that always times out", async () => {
    const results = Array(10).fill(TIMEOUT);

    expect(await play(coldStart, results)).toEqual({
      isExpected: false,
      calls: 6,
    });
  });

  it("does not call again after another unexpected result", async () => {
    expect(await play(refusal, [COMPOSED])).toEqual({
      isExpected: false,
      calls: 1,
    });
  });
});

/** Plays a scene in which each call takes a minute, and has the next of these results. */
async function play(scene, results) {
  let calls = 0;
  const start = () => ({
    result: new Promise((resolve) =>
      setTimeout(resolve, 60_000, results[calls++]),
    ),
  });
  const server = {
    address: "127.0.0.1:1",
    latencyMs: () => Promise.resolve(1),
  };
  const played = scene.play({ shell: { start }, env: {}, server });
  await vi.runAllTimersAsync();
  return { isExpected: await played, calls };
}
