import { createPrivateKey, type KeyObject } from "node:crypto";

import { type Command } from "commander";

import {
  canonicalBytes,
  digestOf,
  isSupportedKey,
  readFrontendFile,
  readSignedManifest,
  type SignedManifest,
  signManifest,
} from "../admission/signed-manifests/index.js";
import { outputOption } from "./common/options.js";
import { FileError } from "./files/error.js";
import { GROUP_HELP, HELP, helpFooter } from "./manifest/help.js";
import {
  addAdmit,
  addShow,
  addVerify,
  type HostCommandsHost,
} from "./manifest/host-commands.js";
import {
  checkFiles,
  emptyFields,
  readBytes,
  runCommand,
} from "./manifest/check-files.js";
import type { Format } from "./manifest/report.js";
import { declare } from "./outline.js";

const file = "YAML or JSON file, or - for stdin";
const files = "YAML or JSON files, or - for stdin";
const carriers = "files written by `manifest sign`, or - for stdin";

/**
 * Adds the `manifest` commands for signed module manifests. Exit codes: 0 success, 1 a manifest is
 * refused, 2 any other error.
 */
export function addManifestCommand(
  program: Command,
  host: HostCommandsHost,
): void {
  const group = declare(program, "manifest").addHelpText("after", GROUP_HELP);
  const add = (name: keyof typeof HELP) => {
    const { summary, description, examples } = HELP[name];
    return group
      .command(name)
      .summary(summary)
      .description(description)
      .addHelpText("after", helpFooter(examples));
  };
  const addReport = (name: keyof typeof HELP) =>
    add(name).addOption(
      outputOption("output format; json prints one object per line"),
    );

  addReport("validate")
    .argument("<files...>", files)
    .option(
      "--frontend",
      "validate standalone frontend files instead of manifests",
    )
    .action(async (locations: string[], options: ValidateOptions) => {
      const check = options.frontend ? validateFrontend : validateManifest;
      await runCommand("validate", () =>
        checkFiles("validate", locations, options.output, check),
      );
    });
  add("canonical")
    .argument("<file>", file)
    .action(async (location: string) => {
      await printDerived("canonical", location, canonicalBytes);
    });
  add("digest")
    .argument("<file>", file)
    .action(async (location: string) => {
      await printDerived("digest", location, (manifest) =>
        Buffer.from(`${digestOf(canonicalBytes(manifest))}\n`),
      );
    });
  add("sign")
    .argument("<file>", file)
    .requiredOption(
      "--key <file>",
      "unencrypted Ed25519 or P-256 private key in PEM format",
    )
    .requiredOption(
      "--key-id <id>",
      "ID of the key in the servers' --signed-manifest-keys file",
    )
    .action(async (location: string, options: SignOptions) => {
      await printDerived("sign", location, async (manifest) => {
        const id = checkKeyId(options.keyId);
        const key = await readPrivateKey(options.key);
        return Buffer.from(`${signManifest(manifest, key, id)}\n`);
      });
    });
  addVerify(addReport("verify").argument("<files...>", carriers), host);
  addAdmit(addReport("admit").argument("<files...>", carriers), host);
  addShow(addReport("show"), host);
}

interface ValidateOptions {
  readonly frontend?: true;
  readonly output: Format;
}

interface SignOptions {
  readonly key: string;
  readonly keyId: string;
}

function validateManifest(bytes: Uint8Array) {
  const manifest = readSignedManifest(bytes);
  const { binding, generation } = manifest;
  const digest = digestOf(canonicalBytes(manifest));
  return {
    ...emptyFields,
    binding,
    generation,
    digest,
    verdict: "valid" as const,
  };
}

function validateFrontend(bytes: Uint8Array) {
  readFrontendFile(bytes);
  return { ...emptyFields, verdict: "valid" as const };
}

/** Reads a manifest and prints the output of `make`, or a one-line error. */
async function printDerived(
  command: string,
  location: string,
  make: (manifest: SignedManifest) => Promise<Uint8Array> | Uint8Array,
): Promise<void> {
  await runCommand(command, async () => {
    const manifest = readSignedManifest(await readBytes(location));
    process.stdout.write(await make(manifest));
    return 0;
  });
}

async function readPrivateKey(location: string): Promise<KeyObject> {
  const invalid = (found: string) =>
    new FileError(
      "file-invalid",
      `--key: expected an Ed25519 or P-256 private key in PEM, without a passphrase, got ${found}`,
    );
  const pem = await readBytes(location);
  let key: KeyObject;
  try {
    key = createPrivateKey(pem);
  } catch {
    // The library's error message may quote the key file.
    throw invalid("an unreadable key");
  }
  if (isSupportedKey(key)) return key;
  throw invalid(`a key of type ${key.asymmetricKeyType ?? "unknown"}`);
}

function checkKeyId(id: string): string {
  if (id !== "" && id.trim() === id && !/\p{Cc}/u.test(id)) return id;
  throw new FileError(
    "file-invalid",
    "--key-id: expected one line of text without leading or trailing whitespace",
  );
}
