/** An error that the user can fix. Its message has one problem per line. */
export class SetupError extends Error {
  /** @override */
  name = "SetupError";
}
