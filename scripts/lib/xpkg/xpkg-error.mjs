/** A failure to build a package or an image. Its one-line message is for the user. */
export class XpkgError extends Error {
  /** @override */
  name = "XpkgError";
}
