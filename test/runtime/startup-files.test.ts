import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";

import { expect, it, vi } from "vitest";

import { watchStartupFiles } from "../../src/runtime/startup-files.js";
import { tempDir } from "../support/harness/workspace.js";

it("reads a CA directory once when many of its files change", async ({
  onTestFinished,
}) => {
  vi.useFakeTimers();
  onTestFinished(() => vi.useRealTimers());
  const directory = tempDir();
  const files = rootCertificates.slice(0, 20).map((certificate, index) => {
    const file = join(directory, `${index}.pem`);
    writeFileSync(file, certificate);
    return file;
  });
  const listeners = new Map();
  const error = vi.fn();
  await watchStartupFiles(
    { artifactKeyFile: null, egressCaFile: null, registryCas: [] },
    { SSL_CERT_DIR: directory, SSL_CERT_FILE: files[0] },
    { watchFile: (file, listener) => listeners.set(file, listener) },
    { logger: { error }, metrics: { trustReloaded: vi.fn() } },
  );

  for (const file of files) {
    writeFileSync(file, "");
    listeners.get(file)();
    await vi.advanceTimersByTimeAsync(10);
  }
  await vi.advanceTimersByTimeAsync(1_000);

  expect(error).toHaveBeenCalledOnce();
});
