import { describe, expect, it } from "vitest";
import {
  parseInsecureHosts,
  parseMirrors,
  parseRegistryCas,
} from "../../../src/loader/reference/flag-hosts.js";

const invalidHost = (host: string) => `host "${host}" is not a valid host name`;
const invalidHostPort = (text: string) =>
  `"${text}" is not a valid host and port`;

describe("loader/reference/flag-hosts", () => {
  it.each([
    { text: "h.test", want: ["h.test"] },
    { text: "H.Test.:5000", want: ["h.test:5000"] },
    { text: "h.test:1, [::1]:65535", want: ["h.test:1", "[::1]:65535"] },
    { text: "[FD00:0::1]", want: ["[fd00::1]"] },
    { text: "10.0.0.1:80,a", want: ["10.0.0.1:80", "a"] },
  ])("parses the insecure host list $text", ({ text, want }) => {
    expect(parseInsecureHosts(text)).toEqual({ kind: "ok", value: want });
  });

  it.each([
    { text: "", want: invalidHostPort("") },
    { text: "a,,b", want: invalidHostPort("") },
    { text: "a, ", want: invalidHostPort("") },
    { text: ":80", want: invalidHost("") },
    { text: "a:0", want: 'port "0" is not from 1 to 65535' },
    { text: "a:", want: 'port "" is not from 1 to 65535' },
    { text: "a:080", want: 'port "080" is not from 1 to 65535' },
    { text: "a:65536", want: 'port "65536" is not from 1 to 65535' },
    { text: "a:1:2", want: 'port "1:2" is not from 1 to 65535' },
    { text: "::1", want: invalidHost("") },
    { text: "[::1]x", want: invalidHostPort("[::1]x") },
    { text: "http://a", want: '"http://a" has a scheme' },
    { text: "a/b", want: invalidHost("a/b") },
    { text: "*.a.test", want: invalidHost("*.a.test") },
    {
      text: "ok,127.1",
      want: 'host "127.1" is another spelling of 127.0.0.1, write that',
    },
  ])("refuses the insecure host list $text", ({ text, want }) => {
    expect(parseInsecureHosts(text)).toMatchObject({
      kind: "error",
      message: expect.stringContaining(want) as string,
    });
  });

  it.each([
    { text: "a=/ca.crt", want: [{ host: "a", file: "/ca.crt" }] },
    {
      text: "A.:5000=./x=y.pem,[::1]:1=z",
      want: [
        { host: "a:5000", file: "./x=y.pem" },
        { host: "[::1]:1", file: "z" },
      ],
    },
    {
      text: "a=1, a:1=1",
      want: [
        { host: "a", file: "1" },
        { host: "a:1", file: "1" },
      ],
    },
  ])("parses the registry CA list $text", ({ text, want }) => {
    expect(parseRegistryCas(text)).toEqual({ kind: "ok", value: want });
  });

  it.each([
    { text: "", want: 'no file for ""' },
    { text: "a", want: 'no file for "a"' },
    { text: "a=", want: 'no file for "a="' },
    { text: "a=1,", want: 'no file for ""' },
    { text: "=1", want: invalidHostPort("") },
    { text: "a:0=1", want: 'port "0" is not from 1 to 65535' },
    { text: "a b=1", want: invalidHost("a b") },
    { text: "a=1,A=2", want: "a is listed twice, put its CAs into one file" },
  ])("refuses the registry CA list $text", ({ text, want }) => {
    expect(parseRegistryCas(text)).toEqual({ kind: "error", message: want });
  });

  it.each([
    { text: "ghcr.io", want: 'no mirror for "ghcr.io"' },
    { text: "ghcr.io=", want: 'no mirror for "ghcr.io="' },
    {
      text: "ghcr.io/a=b.test",
      want: invalidHost("ghcr.io/a"),
    },
    { text: "ghcr.io=https://b.test", want: '"https://b.test" has a scheme' },
    {
      text: "ghcr=b.test",
      want: '"ghcr" is not a valid registry, expected a dot or a port',
    },
    {
      text: "ghcr.io=mirror/a",
      want: '"mirror" is not a valid registry',
    },
    {
      text: "ghcr.io=b.test/A",
      want: 'repository component "A"',
    },
    {
      text: "docker.io=a.test,index.docker.io=b.test",
      want: "index.docker.io is listed twice",
    },
  ])("refuses the mirror list $text", ({ text, want }) => {
    expect(parseMirrors(text)).toMatchObject({
      kind: "error",
      message: expect.stringContaining(want) as string,
    });
  });
});
