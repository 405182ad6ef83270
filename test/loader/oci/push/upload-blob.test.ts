import { describe, expect, it } from "vitest";
import type { HttpResponse } from "../../../../src/loader/transport/transport.js";
import { uploadUrl } from "../../../../src/loader/oci/push/upload-blob.js";
import type { Digest } from "../../../../src/common/ports.js";

const DIGEST: Digest = `sha256:${"ab".repeat(32)}`;
const DIGEST_QUERY = `digest=sha256%3A${"ab".repeat(32)}`;
const HTTPS = "https://reg.test/v2/a/b/blobs/uploads/";
const HTTP = "http://localhost:5000/v2/a/b/blobs/uploads/";

const locationCount = (count: number) =>
  `reg.test/a/b: expected one Location header in the response that opens an upload, got ${count}`;
const USER_INFO =
  "reg.test/a/b: the upload is sent to a URL with a user name or password";

describe("loader/oci/push/upload-blob uploadUrl", () => {
  it.each([
    {
      name: "an absolute path",
      location: "/v2/a/b/blobs/uploads/1",
      want: "https://reg.test/v2/a/b/blobs/uploads/1?",
    },
    {
      name: "a path relative to the request's",
      location: "1",
      want: "https://reg.test/v2/a/b/blobs/uploads/1?",
    },
    {
      name: "a query without a path",
      location: "?u=1",
      want: "https://reg.test/v2/a/b/blobs/uploads/?u=1&",
    },
    {
      name: "another host without a scheme",
      location: "//store.test/1",
      want: "https://store.test/1?",
    },
    {
      name: "another host and port",
      location: "https://store.test:8443/1?x=y",
      want: "https://store.test:8443/1?x=y&",
    },
    {
      name: "a non-canonical spelling of the registry's host",
      location: "https://REG.test.:0443/1",
      want: "https://reg.test/1?",
    },
    {
      name: "an empty query",
      location: "/1?",
      want: "https://reg.test/1?",
    },
    {
      name: "a query that re-encoding would change",
      location: "/1?a=%2f+%20~&b&c=%3D=",
      want: "https://reg.test/1?a=%2f+%20~&b&c=%3D=&",
    },
    {
      name: "a URL with a fragment, dropping it",
      location: "/1?a#frag",
      want: "https://reg.test/1?a&",
    },
    {
      name: "http from a plain HTTP registry",
      from: HTTP,
      location: "http://localhost:5001/1",
      want: "http://localhost:5001/1?",
    },
    {
      name: "https from a plain HTTP registry",
      from: HTTP,
      location: "https://store.test/1",
      want: "https://store.test/1?",
    },
  ])("follows $name", ({ from = HTTPS, location, want }) => {
    const url = uploadUrl(opened(from, [location]), DIGEST, "reg.test/a/b");

    expect(url.href).toBe(`${want}${DIGEST_QUERY}`);
  });

  it.each([
    {
      name: "a missing Location header",
      locations: [],
      code: "answer-invalid",
      message: locationCount(0),
    },
    {
      name: "two Location headers",
      locations: ["/1", "https://evil.test/1"],
      code: "answer-invalid",
      message: locationCount(2),
    },
    {
      name: "a malformed URL",
      locations: ["https://[hunter2/1"],
      code: "answer-invalid",
      message:
        "reg.test/a/b: the Location header of the response that opens an upload is not a valid URL",
    },
    {
      name: "a downgrade from https to http, even on the same host",
      locations: ["http://reg.test/1?hunter2"],
      code: "redirect-refused",
      message:
        'reg.test/a/b: the upload is sent to a URL with "http:", expected "https:": a proxy in front of the registry has to set X-Forwarded-Proto',
    },
    {
      name: "another scheme",
      from: HTTP,
      locations: ["file:///etc/passwd"],
      code: "redirect-refused",
      message: expect.stringMatching(
        / with "file:", expected "https:"$/u,
      ) as string,
    },
    {
      name: "an IPv4-mapped IPv6 address",
      locations: ["https://[::ffff:7f00:1]/1"],
      code: "redirect-refused",
      message: expect.stringMatching(
        /invalid upload location: host "\[::ffff:7f00:1\]" .* IPv4 address inside/u,
      ) as string,
    },
    {
      name: "a user name",
      locations: ["https://user@reg.test/1"],
      code: "redirect-refused",
      message: USER_INFO,
    },
    {
      name: "a password",
      locations: ["https://:hunter2@reg.test/1"],
      code: "redirect-refused",
      message: USER_INFO,
    },
  ])("refuses $name", ({ from = HTTPS, locations, code, message }) => {
    const act = () =>
      uploadUrl(opened(from, locations), DIGEST, "reg.test/a/b");

    expect(act).toThrow(expect.objectContaining({ code, message }));
  });
});

function opened(url: string, locations: readonly string[]): HttpResponse {
  return {
    url: new URL(url),
    status: 202,
    headers: (name) => (name === "location" ? locations : []),
    body: (async function* () {})(),
    discard: () => Promise.resolve(),
  };
}
