import { describe, expect, it } from "vitest";
import {
  allowsPlainHttp,
  hostOf,
  settingFor,
} from "../../../src/loader/reference/host.js";

describe("loader/reference/host", () => {
  it.each([
    { url: "https://h.test:443/a", want: "h.test" },
    { url: "https://h.test:8443/a?b", want: "h.test:8443" },
    { url: "http://[::1]:80/", want: "[::1]" },
  ])("hostOf returns $want for $url", ({ url, want }) => {
    expect(hostOf(new URL(url))).toBe(want);
  });

  for (const { authority, insecure, want } of [
    // loopback
    { authority: "localhost", insecure: [], want: true },
    { authority: "localhost:5000", insecure: [], want: true },
    { authority: "127.1.2.3:5000", insecure: [], want: true },
    { authority: "[::1]", insecure: [], want: true },
    { authority: "[::1]:5000", insecure: [], want: true },
    { authority: "localhost.h.test", insecure: [], want: false },
    { authority: "127.0.0.1.h.test:80", insecure: [], want: false },
    { authority: "[::2]:5000", insecure: [], want: false },
    // a host in --insecure-registry
    { authority: "h.test", insecure: ["h.test"], want: true },
    { authority: "h.test:5000", insecure: ["h.test"], want: true },
    { authority: "a.h.test", insecure: ["h.test"], want: false },
    { authority: "h.test.a", insecure: ["h.test"], want: false },
    { authority: "h.test", insecure: [], want: false },
    // a host and port in --insecure-registry
    {
      authority: "h.test:5000",
      insecure: ["a.test", "h.test:5000"],
      want: true,
    },
    { authority: "h.test:5001", insecure: ["h.test:5000"], want: false },
    { authority: "h.test:50", insecure: ["h.test:5000"], want: false },
    { authority: "h.test", insecure: ["h.test:5000"], want: false },
    { authority: "h.test", insecure: ["h.test:80"], want: true },
    { authority: "h.test", insecure: ["h.test:443"], want: false },
    { authority: "[fd00::1]:80", insecure: ["[fd00::1]"], want: true },
    // an invalid authority
    { authority: "h.test:5000:1", insecure: ["h.test:5000"], want: false },
    { authority: "", insecure: [], want: false },
  ]) {
    it(`${want ? "allows" : "refuses"} plain HTTP for "${authority}" with insecure hosts [${insecure.join(", ")}]`, () => {
      expect(allowsPlainHttp(authority, insecure)).toBe(want);
    });
  }

  it.each([
    { name: "the host's setting", url: "https://a.test/", want: "a" },
    {
      name: "the host's setting despite the port",
      url: "https://a.test:444/",
      want: "a",
    },
    {
      name: "the setting for the default https port over the host's",
      url: "https://b.test/",
      want: "b443",
    },
    {
      name: "the host's setting over one for another port",
      url: "https://b.test:444/",
      want: "b",
    },
    {
      name: "the setting for the explicit port",
      url: "http://b.test:443/",
      want: "b443",
    },
    {
      name: "the setting for the default http port",
      url: "http://c.test/",
      want: "c80",
    },
    {
      name: "no setting for another port",
      url: "https://c.test/",
      want: undefined,
    },
    {
      name: "no setting of a parent domain",
      url: "https://x.a.test/",
      want: undefined,
    },
    {
      name: "the setting for the IPv6 address and port",
      url: "https://[::1]:7/",
      want: "6",
    },
  ])("settingFor selects $name for $url", ({ url, want }) => {
    const settings = new Map([
      ["a.test", "a"],
      ["b.test", "b"],
      ["b.test:443", "b443"],
      ["c.test:80", "c80"],
      ["[::1]:7", "6"],
    ]);

    expect(settingFor(new URL(url), settings)).toBe(want);
  });
});
