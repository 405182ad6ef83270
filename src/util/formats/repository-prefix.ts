/** Compares whole path components: `acme` is a prefix of `acme` and `acme/fn`, but not of `acme-labs`. */
export function isRepositoryPrefix(
  prefix: string,
  repository: string,
): boolean {
  return `${repository}/`.startsWith(`${prefix}/`);
}
