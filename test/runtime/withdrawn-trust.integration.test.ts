/** Checks each cell of the table "Withdraw trust" in docs/operating.md against real servers. */
import { randomBytes } from "node:crypto";
import { renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it, vi } from "vitest";

import { textOf } from "../support/committed-files.js";
import { haveDockerRegistry } from "../support/harness/registry/docker-registry.js";
import { startFunction } from "../support/harness/server.js";
import { tempDir } from "../support/harness/workspace.js";
import { readMetricsPage } from "../support/metrics-page.js";
import { TRUST_FILES } from "./trust-files.js";

const commented = (text, marker = "#") =>
  text.replace(/^(?=.)/gmu, `${marker} `);

/** The file's content after each kind of withdrawal; null deletes it. */
const WITHDRAWALS = {
  "Remove the entry": ({ text, entry }) => text.replace(entry, ""),
  "Comment it out": ({ text, entry, marker }) =>
    text.replace(entry, commented(entry, marker)),
  "Empty the file": () => "",
  "Delete the file": () => null,
  "Damage the file": ({ text, entry }) =>
    text.replace(entry, entry.slice(0, entry.length / 2)),
};

const TRUSTING = { trusts: true, servesOthers: true, alerts: 0 };
const WITHDRAWN = { ...TRUSTING, trusts: false };
const ALERTING = { ...TRUSTING, alerts: 1 };
const OUTCOMES = {
  Ends: { running: WITHDRAWN, started: WITHDRAWN },
  Restart: { running: ALERTING, started: WITHDRAWN },
  Restore: { running: ALERTING, started: WITHDRAWN },
  Repair: { running: ALERTING, started: "does not start" },
};

const [[, ...COLUMNS], , ...ROWS] = /### Withdraw trust\n.*?\n(\|.*?)\n\n/su
  .exec(textOf("docs/operating.md"))[1]
  .split("\n")
  .map((line) => line.split("|").slice(1, -1))
  .map((cells) => cells.map((cell) => cell.trim().replaceAll("`", "")));

/** The gauges for which the chart alerts when they are 0. */
const ALERT_GAUGES = textOf(
  "charts/function-wasm/files/prometheus-alerts.yaml",
).match(/\w+(?=\{.*\}\) == 0)/gu);

function replaceFile(file, content) {
  if (content === null) return rmSync(file);
  writeFileSync(`${file}.new`, content);
  renameSync(`${file}.new`, file);
}

async function samplesOf(server) {
  const { metricsAddress } = await server.logged("listening");
  const response = await fetch(`http://${metricsAddress}/metrics`);
  return readMetricsPage(await response.text()).flatMap(
    ({ samples }) => samples,
  );
}

async function alertingFiles(server) {
  return (await samplesOf(server))
    .filter(({ name, value }) => ALERT_GAUGES.includes(name) && value === 0)
    .map(({ name, labels }) => labels.file ?? name);
}

async function stateOf(server, subject) {
  const trusts = await subject.trusts(server);
  const servesOthers = await subject.servesOthers(server);
  const alerts = await alertingFiles(server);
  return { trusts, servesOthers, alerts: alerts.length };
}

const start = ({ flags, env }) =>
  startFunction({ cacheDir: join(tempDir(), "cache"), flags, env });

async function stateOfNewServer(subject) {
  let server;
  try {
    server = await start(subject);
  } catch (error) {
    expect(String(error)).toContain(subject.flags[0]);
    return "does not start";
  }
  return await stateOf(server, subject).finally(() => server.stop());
}

describe.skipIf(!haveDockerRegistry())("runtime: withdrawn trust", () => {
  it("documents every file and every kind of withdrawal", () => {
    expect(COLUMNS).toEqual(Object.keys(WITHDRAWALS));
    expect(ROWS.map(([name]) => name)).toEqual(Object.keys(TRUST_FILES));
  });

  async function checkRow([name, ...outcomes], { onTestFinished }) {
    const subject = await TRUST_FILES[name](tempDir(), onTestFinished);
    replaceFile(subject.file, subject.text);
    const server = await start(subject);
    onTestFinished(() => server.stop());
    const reaches = (want, when) =>
      vi.waitFor(
        async () => expect(await stateOf(server, subject), when).toEqual(want),
        { timeout: 120_000, interval: 500 },
      );
    await reaches(TRUSTING, "at first");

    for (const [index, column] of COLUMNS.entries()) {
      const { running, started } = OUTCOMES[outcomes[index]];

      replaceFile(subject.file, WITHDRAWALS[column](subject));

      expect(await stateOfNewServer(subject), column).toEqual(started);
      await reaches(running, column);

      replaceFile(subject.file, subject.text);
      await subject.afterRestore?.(server);
      await reaches(TRUSTING, `${column}, undone`);
    }
  }

  // Most rows only wait for file polls. Precompiled code is tested alone, because a busy server may
  // finish its own compile before the download.
  const title = "%s: %s, %s, %s, %s, %s";
  const isPrecompiled = ([name]) => name === "--compiled-code-public-key";
  it.concurrent.for(ROWS.filter((row) => !isPrecompiled(row)))(title, checkRow);
  it.for(ROWS.filter(isPrecompiled))(title, checkRow);

  it("does not serve the cached response of precompiled code after its key is withdrawn", async ({
    onTestFinished,
  }) => {
    const subject = await TRUST_FILES["--compiled-code-public-key"](
      tempDir(),
      onTestFinished,
    );
    replaceFile(subject.file, subject.text);
    const server = await start(subject);
    onTestFinished(() => server.stop());
    async function lookups() {
      const counts = (await samplesOf(server))
        .filter(({ name }) => name.endsWith("response_cache_lookups_total"))
        .map(({ labels, value }) => [labels.result, value]);
      return Object.fromEntries(counts);
    }
    await subject.trusts(server);
    await subject.trusts(server);
    await expect.poll(lookups).toEqual({ hit: 1, miss: 1 });

    replaceFile(subject.file, commented(subject.text));
    await server.logged("reloaded the public keys for precompiled code");
    await subject.trusts(server);

    await expect.poll(lookups).toEqual({ hit: 1, miss: 2 });
  });

  it("alerts for an unreadable Docker config and a new artifact key, but not for a comment in a CA bundle", async ({
    onTestFinished,
  }) => {
    const logins = await TRUST_FILES["Docker config"](
      tempDir(),
      onTestFinished,
    );
    const cas = await TRUST_FILES["--registry-ca"](tempDir(), onTestFinished);
    const keyFile = join(tempDir(), "artifact.key");
    for (const { file, text } of [logins, cas]) replaceFile(file, text);
    replaceFile(keyFile, randomBytes(32));
    const flags = [...cas.flags, "--artifact-key-file", keyFile];
    const server = await start({ flags, env: logins.env });
    onTestFinished(() => server.stop());
    expect(await stateOf(server, logins)).toEqual(TRUSTING);

    replaceFile(cas.file, `# Renewed in May\n${cas.text}`);
    replaceFile(keyFile, randomBytes(32));
    // Even root cannot read a link to itself.
    rmSync(logins.file);
    symlinkSync(logins.file, logins.file);

    await server.logged("cannot reload a file that is read only at startup");
    await expect
      .poll(() => stateOf(server, logins))
      .toEqual({ ...TRUSTING, alerts: 2 });
    expect(await alertingFiles(server)).toEqual([
      "artifact-key",
      "registry-logins",
    ]);
  });
});
