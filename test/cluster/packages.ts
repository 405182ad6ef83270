import { ociLayout, writeLayout } from "../../scripts/lib/xpkg/oci-layout.mjs";
import { addPackage } from "../../scripts/lib/xpkg/package-layer.mjs";
import { smallImage } from "../tooling/scripts/xpkg-images.js";
import { run } from "./command.js";
import { runOptions } from "./options.js";
import { inWorkspace } from "./workspace.js";

/** Pushes a package as `crossplane xpkg` would, and returns its reference. */
export function pushPackage(
  repositoryAndTag: string,
  documents: readonly string[],
  image = smallImage(),
): string {
  const { insecureHost, registry } = runOptions();
  const layout = inWorkspace(repositoryAndTag.replace(":", "-"));
  writeLayout(layout, ociLayout([addPackage(image, documents.join("---\n"))]));
  const ref = `${registry}/${repositoryAndTag}`;
  run("skopeo", [
    "copy",
    `--dest-tls-verify=${insecureHost === undefined}`,
    `oci:${layout}`,
    `docker://${ref}`,
  ]);
  return ref;
}
