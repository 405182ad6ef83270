/** Strips the tag and digest from a package reference. */
export function packageName(reference: string): string {
  return reference.replace(/(?::[^/:@]*)?(?:@.*)?$/u, "");
}
