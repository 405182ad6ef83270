/** A registry that serves any number of distinct modules without holding a copy of each. */
import { createHash, type Hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

import { customSection } from "../guests.js";
import { descriptor, digestOf, MANIFEST_TYPE } from "../registry.js";

export interface VariantRegistry {
  /** `127.0.0.1:port` */
  readonly authority: string;
  /**
   * Publishes `base` with a unique custom section, in a new repository, and returns its reference.
   * @param isSlow whether its layer is sent at one byte a second
   */
  publish(base: Uint8Array, isSlow?: boolean): string;
  close(): void;
}

interface Content {
  readonly type: string;
  readonly parts: readonly Uint8Array[];
  readonly isSlow?: boolean;
}

export async function startVariantRegistry(): Promise<VariantRegistry> {
  const contents = new Map<string, Content>();
  const hashes = new Map<Uint8Array, Hash>();
  const server = createServer((request, response) => {
    const content = contents.get(request.url?.split("/").at(-1) ?? "");
    if (content === undefined) return void response.writeHead(404).end();
    const { type, parts, isSlow = false } = content;
    response.writeHead(200, {
      "content-type": type,
      "content-length": parts.reduce((sum, { length }) => sum + length, 0),
    });
    if (request.method === "HEAD") return void response.end();
    if (isSlow) {
      const timer = setInterval(() => response.write("\0"), 1_000);
      response.on("close", () => clearInterval(timer));
      return;
    }
    for (const part of parts) response.write(part);
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const authority = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    authority,
    publish(base, isSlow = false) {
      const name = `m${contents.size}`;
      const suffix = customSection(name);
      const hash = hashes.get(base) ?? createHash("sha256").update(base);
      hashes.set(base, hash);
      const layer = {
        mediaType: "application/wasm",
        digest: `sha256:${hash.copy().update(suffix).digest("hex")}`,
        size: base.length + suffix.length,
      };
      const config = descriptor(
        "application/vnd.wasm.config.v0+json",
        Buffer.from("{}"),
      );
      const manifest = Buffer.from(
        JSON.stringify({
          schemaVersion: 2,
          mediaType: MANIFEST_TYPE,
          config,
          layers: [layer],
        }),
      );
      contents.set(layer.digest, {
        type: layer.mediaType,
        parts: [base, suffix],
        isSlow,
      });
      contents.set(digestOf(manifest), {
        type: MANIFEST_TYPE,
        parts: [manifest],
      });
      return `${authority}/hooks/${name}@${digestOf(manifest)}`;
    },
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}
