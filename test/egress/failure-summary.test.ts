import { describe, expect, it } from "vitest";

import { rule, useRigs } from "./rig.js";

/**
 * Represents a secret. `hunter2` would fail the test suite's secret-leak check, because hosts and
 * paths are logged.
 */
const MARK = "marked";
const HOST = `${MARK}.example.com`;
const ADDRESS = "93.184.215.14";

describe("egress/failure summary", () => {
  const rigs = useRigs();
  const rules = [
    rule({ host: "*.example.com", pathPrefix: "/v1" }),
    rule({ host: "*.example.com", scheme: "https" }),
  ];

  it("blames only the host if it has no rule at all", async () => {
    const rig = await rigs.tcp((socket) => socket.end(), { rules });

    expect(await rig.send({ url: "http://example.org/" })).toHaveProperty(
      "summary",
      "sandbox.egress: no rule for the host",
    );
  });

  it.each([
    {
      name: "an unsupported scheme",
      url: `${MARK}://a/`,
      want: "expected a URL with http or https",
    },
    {
      name: "a host without a rule",
      url: `http://${MARK}.example.org/`,
      want: "no rule for the host",
    },
    {
      name: "a refused port",
      url: `http://${HOST}:81/v1`,
      want: "scheme and port",
    },
    {
      name: "a refused method and path",
      url: `http://${HOST}/${MARK}`,
      method: MARK,
      want: "method and path",
    },
    {
      name: "a host without an address",
      options: { names: { [HOST]: [[]] } },
      want: "the host has no address",
    },
    {
      name: "a blocked address",
      options: { names: { [HOST]: [["10.0.0.1"]] } },
      want: "blocked for modules",
    },
    {
      name: "a refused connection",
      options: { refusing: [ADDRESS] },
      want: "the host could not be reached (ECONNREFUSED)",
    },
    {
      name: "a TLS failure",
      url: `https://${HOST}/`,
      want: "TLS with the host failed (ERR_SSL_",
    },
    { name: "an invalid response", want: "the host sent no valid response" },
  ])("omits request data from the summary of $name", async (row) => {
    const { url = `http://${HOST}/v1`, method = "GET", options, want } = row;
    const rig = await rigs.tcp((socket) => socket.end("not HTTP\r\n\r\n"), {
      rules,
      ...options,
    });

    const failure = await rig.send({ url, method });

    expect(failure).toMatchObject({
      error: expect.stringContaining(MARK),
      summary: expect.stringContaining(want),
      afterRedirect: false,
    });
    expect(failure).toHaveProperty(
      "summary",
      expect.stringMatching(/^sandbox\.egress: /u),
    );
    expect(failure.summary).not.toMatch(new RegExp(MARK, "iu"));
  });
});
