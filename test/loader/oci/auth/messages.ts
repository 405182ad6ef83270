// Error messages of basic-auth.ts. Tests compare them exactly, to prove that no secret is included.

export const NO_COLON = "auth has no colon, expected user:password";
export const CONTROL_IN_PASSWORD =
  "the password has a control character, maybe a line break";
export const INVALID_TOKEN =
  "the token has whitespace, control or non-ASCII characters";
