import { describe, expect, it } from "vitest";
import {
  createIsPlainHttp,
  plainOnLoopback,
} from "../../../src/loader/reference/registry-scheme.js";

describe("loader/reference/registry-scheme", () => {
  const isPlainHttp = createIsPlainHttp({
    insecureHosts: ["plain.test", "port.test:5000", "both.test", "[fd00::1]"],
    registryCas: new Map([
      ["both.test", "pem"],
      ["localhost:5001", "pem"],
      ["127.0.0.2", "pem"],
      ["[::1]", "pem"],
    ]),
  });

  for (const { authority, want, why } of [
    { authority: "ghcr.io", want: false, why: "not listed as insecure" },
    { authority: "plain.test", want: true, why: "listed as insecure" },
    {
      authority: "plain.test:8080",
      want: true,
      why: "a listed host matches every port",
    },
    {
      authority: "sub.plain.test",
      want: false,
      why: "subdomains do not match",
    },
    {
      authority: "port.test:5000",
      want: true,
      why: "the host and port are listed as insecure",
    },
    {
      authority: "port.test",
      want: false,
      why: "only the listed port matches",
    },
    {
      authority: "port.test:5001",
      want: false,
      why: "only the listed port matches",
    },
    {
      authority: "[fd00::1]:5000",
      want: true,
      why: "the IPv6 host is listed as insecure",
    },
    { authority: "both.test", want: false, why: "a CA forces TLS" },
    {
      authority: "both.test:5000",
      want: false,
      why: "a host's CA applies to every port",
    },
    { authority: "localhost", want: true, why: "loopback" },
    { authority: "127.0.0.1:5000", want: true, why: "loopback" },
    { authority: "localhost:5001", want: false, why: "the registry has a CA" },
    {
      authority: "localhost:5002",
      want: true,
      why: "the CA is for another port",
    },
    { authority: "127.0.0.2:5000", want: false, why: "the registry has a CA" },
    { authority: "[::1]:5000", want: false, why: "the registry has a CA" },
  ]) {
    it(`uses ${want ? "plain HTTP" : "TLS"} for ${authority} (${why})`, () => {
      expect(isPlainHttp(authority)).toBe(want);
    });
  }

  it.each([
    { authority: "localhost:5000", want: true },
    { authority: "[::1]", want: true },
    { authority: "plain.test", want: false },
    { authority: "localhost.evil.test", want: false },
  ])("plainOnLoopback returns $want for $authority", ({ authority, want }) => {
    expect(plainOnLoopback(authority)).toBe(want);
  });
});
