import {
  configureTextEncoding,
  getTextEncoding,
} from "@bufbuild/protobuf/wire";

const lenient = new TextDecoder("utf-8", { ignoreBOM: true });
const strict = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });

configureTextEncoding({
  ...getTextEncoding(),
  decodeUtf8: (bytes, isStrict) => (isStrict ? strict : lenient).decode(bytes),
});

/**
 * Import `fromBinary` from here: by default, protobuf-es drops a byte order mark at the start of a
 * string.
 */
export { fromBinary } from "@bufbuild/protobuf";

/**
 * Decoding options for the CLI. The default limit allows only 33 nested objects, because each takes
 * three messages, and Crossplane accepts far more.
 */
export const DEEP_NESTING = { recursionLimit: 1_000 };
