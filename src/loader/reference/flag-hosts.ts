import { quoted } from "../../common/errors.js";
import type { Parsed } from "../../common/ports.js";
import { parseHost } from "./host.js";
import { parseReference } from "./reference.js";

const HOST_AND_PORT = /^(?<host>\[[^\]]*\]|[^:[\]]*)(?::(?<port>.*))?$/u;
const PORT = /^[1-9][0-9]{0,4}$/u;
const MAX_PORT = 65_535;

/** A host and the file that contains its CA certificates. */
export interface RegistryCa {
  /** `host` or `host:port`, canonical. */
  readonly host: string;
  readonly file: string;
}

/** Parses a comma-separated list of `host[:port]`. Hosts are canonicalized by parseHost. */
export function parseInsecureHosts(text: string): Parsed<readonly string[]> {
  const hosts: string[] = [];
  for (const entry of text.split(",")) {
    const host = parseHostAndPort(entry.trim());
    if (host.kind === "error") return host;
    hosts.push(host.value);
  }
  return { kind: "ok", value: hosts };
}

/** Parses a comma-separated list of `host[:port]=path`. Each host may appear only once. */
export function parseRegistryCas(text: string): Parsed<readonly RegistryCa[]> {
  const cas: RegistryCa[] = [];
  for (const entry of text.split(",")) {
    const { name, value: file } = splitAtEquals(entry.trim());
    if (file === "") return error(`no file for ${quoted(entry)}`);
    const host = parseHostAndPort(name);
    if (host.kind === "error") return host;
    if (cas.some((ca) => ca.host === host.value))
      return error(`${host.value} is listed twice, put its CAs into one file`);
    cas.push({ host: host.value, file });
  }
  return { kind: "ok", value: cas };
}

/**
 * Parses a comma-separated list of `host[:port]=host[:port]`, which maps registries to their token
 * servers.
 */
export function parseTokenServers(
  text: string,
): Parsed<ReadonlyMap<string, string>> {
  const servers = new Map<string, string>();
  for (const entry of text.split(",")) {
    const { name, value: server } = splitAtEquals(entry.trim());
    if (server === "") return error(`no token server for ${quoted(entry)}`);
    const registry = parseHostAndPort(name);
    if (registry.kind === "error") return registry;
    const host = parseHostAndPort(server);
    if (host.kind === "error") return host;
    if (servers.has(registry.value))
      return error(`${registry.value} is listed twice`);
    servers.set(registry.value, host.value);
  }
  return { kind: "ok", value: servers };
}

/**
 * Parses a comma-separated list of `host[:port]=host[:port][/path]`, which maps registries to their
 * mirrors. Each registry may appear only once.
 */
export function parseMirrors(
  text: string,
): Parsed<ReadonlyMap<string, string>> {
  const mirrors = new Map<string, string>();
  for (const entry of text.split(",")) {
    const { name, value } = splitAtEquals(entry.trim());
    const location = value.replace(/\/$/u, "");
    if (location === "") return error(`no mirror for ${quoted(entry)}`);
    if (location.includes("://"))
      return error(`${quoted(location)} has a scheme`);
    const registry = parseHostAndPort(name);
    if (registry.kind === "error") return registry;
    const [host = "", ...path] = location.split("/");
    const mirror = parseHostAndPort(host);
    if (mirror.kind === "error") return mirror;
    // In a reference, a host without a dot or port would be parsed as a Docker Hub repository.
    for (const each of [registry.value, mirror.value])
      if (!/[.:]|^localhost$/u.test(each))
        return error(
          `${quoted(each)} is not a valid registry, expected a dot or a port`,
        );
    const at = [mirror.value, ...path].join("/");
    const repository = parseReference(`${at}/a`);
    if (repository.kind === "error") return repository;
    // Canonicalize the registry, because Docker Hub has several aliases.
    const known = parseReference(`${registry.value}/a`);
    if (known.kind === "error") return known;
    if (mirrors.has(known.value.registry))
      return error(`${known.value.registry} is listed twice`);
    mirrors.set(known.value.registry, at);
  }
  return { kind: "ok", value: mirrors };
}

function splitAtEquals(entry: string): { name: string; value: string } {
  const at = entry.indexOf("=");
  return at < 0
    ? { name: entry, value: "" }
    : { name: entry.slice(0, at), value: entry.slice(at + 1) };
}

function parseHostAndPort(text: string): Parsed<string> {
  if (text.includes("://")) return error(`${quoted(text)} has a scheme`);
  const parts = HOST_AND_PORT.exec(text)?.groups;
  if (text === "" || parts === undefined)
    return error(`${quoted(text)} is not a valid host and port`);
  const host = parseHost(parts["host"] ?? "");
  if (host.kind === "error") return host;
  const port = parts["port"];
  if (port === undefined) return host;
  if (!PORT.test(port) || Number(port) > MAX_PORT)
    return error(`port ${quoted(port)} is not from 1 to ${MAX_PORT}`);
  return { kind: "ok", value: `${host.value}:${port}` };
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
