import { describe, expect, it } from "vitest";
import { LoaderError, textWithDetail } from "../../../src/loader/error.js";
import { toLoaderError } from "../../../src/loader/transport/failure.js";

const UNTRUSTED =
  "the TLS certificate does not verify, --registry-ca names a CA to trust for this host";
const INVALID = "the TLS certificate chain is invalid";
const NOT_HTTP = "the response is not valid HTTP";

describe("loader/transport/failure", () => {
  it.each([
    { name: "ENOTFOUND", code: "registry-unreachable", want: "no such host" },
    {
      name: "EAI_AGAIN",
      code: "registry-unreachable",
      want: "the name does not resolve",
    },
    {
      name: "ECONNREFUSED",
      code: "registry-unreachable",
      want: "connection refused",
    },
    {
      name: "EHOSTUNREACH",
      code: "registry-unreachable",
      want: "connection failed",
    },
    {
      name: "ETIMEDOUT",
      code: "registry-unreachable",
      want: "connection failed",
    },
    {
      name: "EPIPE",
      code: "registry-unreachable",
      want: "the connection was closed before a response arrived",
    },
    {
      name: "DEPTH_ZERO_SELF_SIGNED_CERT",
      code: "tls-failed",
      want: UNTRUSTED,
    },
    { name: "SELF_SIGNED_CERT_IN_CHAIN", code: "tls-failed", want: UNTRUSTED },
    {
      name: "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
      code: "tls-failed",
      want: UNTRUSTED,
    },
    {
      name: "CERT_HAS_EXPIRED",
      code: "tls-failed",
      want: "the TLS certificate or one of its CAs is expired or not yet valid",
    },
    { name: "CRL_HAS_EXPIRED", code: "tls-failed", want: INVALID },
    {
      name: "ERROR_IN_CERT_NOT_AFTER_FIELD",
      code: "tls-failed",
      want: INVALID,
    },
    { name: "INVALID_CA", code: "tls-failed", want: INVALID },
    { name: "INVALID_PURPOSE", code: "tls-failed", want: INVALID },
    { name: "PATH_LENGTH_EXCEEDED", code: "tls-failed", want: INVALID },
    { name: "UNSPECIFIED", code: "tls-failed", want: INVALID },
    {
      name: "HOSTNAME_MISMATCH",
      code: "tls-failed",
      want: "the TLS certificate is for another host",
    },
    {
      name: "ERR_TLS_HANDSHAKE_TIMEOUT",
      code: "tls-failed",
      want: "TLS failed",
    },
    {
      name: "ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR",
      code: "tls-failed",
      want: "TLS failed",
    },
    { name: "EPROTO", code: "tls-failed", want: "TLS failed" },
    // Local failures are not outages, so they must not allow stale cached data.
    ...["EMFILE", "ENFILE", "EADDRNOTAVAIL", "ENOBUFS", "ENOMEM"].map(
      (name) => ({
        name,
        code: "cache-unwritable",
        want: "out of file descriptors",
      }),
    ),
    // Unknown errors must not allow stale cached data either.
    {
      name: "ERR_NEW_THING",
      code: "answer-invalid",
      want: NOT_HTTP,
    },
    {
      name: "UND_ERR_NEW",
      code: "answer-invalid",
      want: NOT_HTTP,
    },
  ])("maps $name to $code", ({ name, code, want }) => {
    const error = Object.assign(new Error("hunter2"), { code: name });

    const failure = toLoaderError(error, "h.test", "headers");

    expect(failure).toMatchObject({ code, cause: error });
    expect(textWithDetail(failure)).toBe(`h.test: ${want} (${name})`);
  });

  it.each([
    "ERR_SSL_WRONG_VERSION_NUMBER",
    "ERR_SSL_PACKET_LENGTH_TOO_LONG",
    "ERR_SSL_HTTP_REQUEST",
  ])("suggests --insecure-registry for %s", (name) => {
    const error = Object.assign(new Error("hunter2"), { code: name });

    expect(toLoaderError(error, "h.test", "headers")).toMatchObject({
      code: "tls-failed",
      message: `h.test: TLS failed (${name}): if it serves plain HTTP, add it to --insecure-registry`,
    });
  });

  it.each([
    {
      name: "a TypeError",
      thrown: new TypeError("hunter2"),
      want: "TypeError",
    },
    {
      name: "an error with a numeric code",
      thrown: Object.assign(new Error("hunter2"), { code: 7 }),
      want: "Error",
    },
    { name: "a thrown string", thrown: "hunter2", want: "unknown error" },
  ])("does not reveal the text of $name", ({ thrown, want }) => {
    expect(toLoaderError(thrown, "h.test", "body")).toMatchObject({
      code: "answer-invalid",
      message: `h.test: ${NOT_HTTP} (${want})`,
    });
  });

  it("returns a LoaderError unchanged", () => {
    const error = new LoaderError("module-changed", "x");

    expect(toLoaderError(error, "h.test", "headers")).toBe(error);
  });
});
