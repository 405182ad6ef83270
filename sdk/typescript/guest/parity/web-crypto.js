/** Makes Web Crypto give the results of Node.js, or a denial. */
import { denialError } from "../denials.js";
import { wrap } from "./wrap.js";

/** For these, the engine traps, reports an unknown name, or has not been compared with Node.js. */
const MISSING_ALGORITHM =
  /^(?:(?:Ed|X)(?:25519|448)|ECDSA|RSASSA-PKCS1-v1_5|AES-CBC|PBKDF2)$/i;

// Each has only one algorithm. A library that finds the method would not use its own code for the others.
for (const method of ["decrypt", "deriveBits", "encrypt"])
  Reflect.deleteProperty(SubtleCrypto.prototype, method);

wrap(SubtleCrypto.prototype, "importKey", async (call, args) => {
  const [format, data, algorithm, ...options] = /** @type {any[]} */ (args);
  const name = algorithm?.name ?? algorithm;
  if (MISSING_ALGORITHM.test(name))
    throw denialError(
      "apis",
      `a module's Web Crypto lacks ${name}: use a JavaScript library`,
    );
  // In a JWK, the engine expects "sign" instead of "sig" in the member `use`.
  const keyData = data?.use === "sig" ? { ...data, use: "sign" } : data;
  return await call([format, keyData, algorithm, ...options]);
});
