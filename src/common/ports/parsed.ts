/** A parse result. Invalid input is returned as an error, not thrown. */
export type Parsed<T> =
  | { readonly kind: "ok"; readonly value: T }
  /** `message` states what was found and what was expected. The caller prefixes the field name. */
  | { readonly kind: "error"; readonly message: string };
