import { escaped } from "./errors.js";
import type { ModuleSource } from "./ports.js";

/** Every type of source, with the name of its field in an Input, which metrics call it by, too. */
export const FIELD_OF_TYPE = {
  OCI: "oci",
  HTTP: "http",
  Path: "path",
} as const satisfies { [T in ModuleSource["type"]]: Lowercase<T> };

/** What messages call a source, for example `OCI ghcr.io/example/greeter:v1`; one line. */
export function describeSource(source: ModuleSource): string {
  switch (source.type) {
    case "Path":
      return `Path ${escaped(source.path)}`;
    case "OCI":
      // Canonical, and so without line breaks and user info.
      return `OCI ${source.ref.text}`;
    case "HTTP":
      // Without its query, which may be a secret.
      return `HTTP ${source.url.location}`;
  }
}

/** Where a module is from, the same for all its versions: without tag, digest, user info and query. */
export function locationOf(source: ModuleSource): string {
  switch (source.type) {
    case "OCI":
      return source.ref.location;
    case "HTTP":
      return source.url.location;
    case "Path":
      return source.path;
  }
}
