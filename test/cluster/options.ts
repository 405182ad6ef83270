import { statSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

export interface Options {
  readonly kubeconfig: string;
  /** A host, optionally followed by a repository prefix. */
  readonly registry: string;
  /** The registry's host if it uses plain HTTP. */
  readonly insecureHost: string | undefined;
  /** A published package to install instead of one built from the clone. */
  readonly packageRef: string | undefined;
}

/** Parses the command line. The cluster and the registry have no defaults. */
export function parseOptions(args: string[], cwd: string): Options {
  const { values } = parseArgs({
    args,
    options: {
      kubeconfig: { type: "string" },
      registry: { type: "string" },
      "insecure-registry": { type: "boolean" },
      package: { type: "string" },
    },
  });
  const { kubeconfig, registry } = values;
  if (!kubeconfig || !registry)
    throw new Error(
      "--kubeconfig and --registry are required; KUBECONFIG and ~/.kube/config are never used. " +
        "Usage: npm run test:cluster -- --kubeconfig <file> --registry <host[/path]> [--insecure-registry] [--package <reference>]",
    );
  const file = resolve(cwd, kubeconfig);
  if (!statSync(file, { throwIfNoEntry: false })?.isFile())
    throw new Error(`--kubeconfig: ${file} is not a file`);
  // Registry clients treat any other first segment as a Docker Hub account.
  const host = /^([\w-]+[.:][\w.:-]+)(?:\/[\w.-]+)*$/u.exec(registry)?.[1];
  if (host === undefined)
    throw new Error(
      `--registry: expected host[:port][/path] with a dot or a port in the host, got "${registry}"`,
    );
  return {
    kubeconfig: file,
    registry,
    insecureHost: values["insecure-registry"] ? host : undefined,
    packageRef: values.package,
  };
}
