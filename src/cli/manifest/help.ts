/** Help text of the `manifest` subcommands. Examples omit the leading `function-wasm manifest`. */
export const HELP = {
  validate: {
    summary: "validate unsigned manifests",
    description: "Validate manifests before signing them.",
    examples: ["validate greeter.yaml"],
  },
  canonical: {
    summary: "print the canonical bytes of a manifest",
    description:
      "Print the canonical bytes of a manifest, which its signature covers.",
    examples: ["canonical greeter.yaml > payload"],
  },
  digest: {
    summary: "print the digest of a manifest",
    description: "Print the digest of a manifest's canonical bytes.",
    examples: ["digest greeter.yaml"],
  },
  sign: {
    summary: "sign a manifest",
    description:
      "Sign a manifest and print the signed file to deliver to servers.",
    examples: [
      "sign greeter.yaml --key key.pem --key-id ci > greeter.signed.codefly.yaml",
    ],
  },
  verify: {
    summary: "verify the signatures of signed manifests",
    description:
      "Verify signed manifests and print the binding, generation, digest and key ID of each.",
    examples: [
      "verify greeter.signed.codefly.yaml --signed-manifest-keys keys.yaml",
    ],
  },
  admit: {
    summary: "accept or refuse signed manifests as a server would",
    description:
      "Evaluate signed manifests in order, as a server would, and record the accepted ones in --signed-manifest-state-dir. Without that flag, the state starts empty and is not saved.",
    examples: [
      "admit signed.yaml --signed-manifest-keys keys.yaml --host-coordinate org/eu",
    ],
  },
  show: {
    summary: "list the applied signed manifests",
    description:
      "List the signed manifests that are applied in --signed-manifest-state-dir.",
    examples: [
      "show --signed-manifest-keys keys.yaml --signed-manifest-state-dir state",
    ],
  },
} as const;

/** The text that follows the list of subcommands. */
export const GROUP_HELP = examplesSection([
  ...HELP.validate.examples,
  ...HELP.sign.examples,
  ...HELP.verify.examples,
]);

/** The text that follows the options of a subcommand. */
export function helpFooter(examples: readonly string[]): string {
  return `${examplesSection(examples)}

Exit codes:
  0  success
  1  at least one manifest was refused
  2  any other error`;
}

function examplesSection(examples: readonly string[]): string {
  const lines = examples.map(
    (example) => `  function-wasm manifest ${example}`,
  );
  return `\nExamples:\n${lines.join("\n")}`;
}
