/**
 * A registry credential. Passwords and tokens are secret. Where allowed, `null` means anonymous
 * access.
 */
export type Credential = Secret & {
  /** The `credHelpers` entry that issued it, if any. */
  readonly helper?: string;
};

type Secret =
  | {
      readonly kind: "basic";
      readonly username: string;
      readonly password: string;
    }
  /** An OAuth2 refresh token, Docker's `identitytoken`. */
  | { readonly kind: "identity-token"; readonly token: string }
  /** A bearer token that is sent directly to the registry, Docker's `registrytoken`. */
  | { readonly kind: "registry-token"; readonly token: string };

/** A step credential as Crossplane delivers it: the keys and values of a Secret. */
export interface StepCredential {
  readonly name: string;
  readonly data: ReadonlyMap<string, Uint8Array>;
}
