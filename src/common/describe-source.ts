import { escaped } from "./errors.js";
import type { ModuleSource } from "./ports.js";

/** Maps each source type to its Input field name, which is also its metric label. */
export const FIELD_OF_TYPE = {
  OCI: "oci",
  HTTP: "http",
  Path: "path",
} as const satisfies { [T in ModuleSource["type"]]: Lowercase<T> };

/** A one-line description of a source for messages, such as `OCI ghcr.io/example/greeter:v1`. */
export function describeSource(source: ModuleSource): string {
  switch (source.type) {
    case "Path":
      return `Path ${escaped(source.path)}`;
    case "OCI":
      // The canonical reference contains no line breaks or user info.
      return `OCI ${source.ref.text}`;
    case "HTTP":
      // `location` omits the query string, which may contain a secret.
      return `HTTP ${source.url.location}`;
  }
}

/** A module's location, shared by all its versions: no tag, digest, user info or query string. */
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
