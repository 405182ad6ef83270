/** Generates expressions for test/guests/typescript/built-ins. */
import * as fc from "fast-check";

import { utf16 } from "../../support/harness/workspace.js";

type Source = fc.Arbitrary<string>;

/** A template of source code, whose placeholders are generated. */
const code = (parts: TemplateStringsArray, ...holes: Source[]): Source =>
  fc.tuple(...holes).map((values) => String.raw(parts, ...values));
const quoted = (values: fc.Arbitrary<unknown>): Source =>
  values.map((value) => JSON.stringify(value));
const oneOf = (words: string): Source =>
  fc.constantFrom(...words.trim().split(/\s+/u));
const listOf = (item: Source, maxLength = 4): Source =>
  fc.array(item, { maxLength, size: "max" }).map((items) => items.join(", "));
const textOf = (unit: Source, maxLength = 8): Source =>
  quoted(fc.string({ unit, maxLength, size: "max" }));

const character = fc.string({
  unit: "binary-ascii",
  minLength: 1,
  maxLength: 1,
});
const printable = fc.string({ minLength: 1, maxLength: 1 });
const international = oneOf("é ß Ж Ω 漢 か 한 😀 … € \ud800");
const text = textOf(fc.oneof(character, international), 30);
const invalid = oneOf("undefined null 1 -1 1.5 NaN true 'a' [] {}");
const byteList = listOf(quoted(fc.nat(255)), 150);
const bytes = fc.oneof(
  code`Buffer.from([${byteList}])`,
  code`new Uint16Array([${byteList}]).subarray(1)`,
  code`new DataView(new Uint8Array([0, ${byteList}]).buffer, 1)`,
);

const algorithm = quoted(
  oneOf(`md5 sha1 SHA-1 sha224 sha256 SHA256 sha-256 sha384 sha512 sha512-224 sha512-256
  sha3-224 sha3-256 sha3-384 sha3-512`),
);
const encoding = quoted(
  oneOf(
    "hex HEX base64 base64url latin1 binary ascii utf8 utf16le buffer other",
  ),
);
const data = fc.oneof(text, bytes);
const update = fc.oneof(
  data,
  code`${text}, ${quoted(oneOf("utf-8 latin1 ascii ucs2 other"))}`,
  code`${textOf(oneOf("00 a1 Ff 7c 9"))}, "hex"`,
  code`${textOf(oneOf("A z 0 + / - _"))} + ${oneOf("'' '=' '==\\n'")}, ${quoted(oneOf("base64 base64url"))}`,
);

const path = textOf(oneOf("/ / / . .. a b.c .d é \\"));
const urlPath = textOf(
  fc.oneof(
    printable.filter((each) => !"/\\:|".includes(each)),
    oneOf("a/ b\\ ../ %20 %2F é"),
  ),
);
const downwardPath = textOf(oneOf("a/ b/ ./ a/../ cd"));

function nested(
  leaf: Source,
  maxLength: number,
  hasCollections = true,
): Source {
  const key = quoted(oneOf("a b a-b 1"));
  return fc.letrec<{ value: string }>((tie) => {
    const items = listOf(tie("value"), maxLength);
    const properties = listOf(
      code`${key}: ${tie("value")}`,
      Math.min(3, maxLength),
    );
    const collections = [
      code`new Set([${items}])`,
      code`new Map([${listOf(code`[${tie("value")}, ${tie("value")}]`, 2)}])`,
    ];
    const base = fc.constantFrom(
      "Object.create(null)",
      "new (class Item {})()",
      "[1, , 2]",
    );
    return {
      value: fc.oneof(
        { maxDepth: 3 },
        leaf,
        code`[${items}]`,
        code`{${properties}}`,
        code`Object.assign(${base}, {${properties}})`,
        ...(hasCollections ? collections : []),
      ),
    };
  }).value;
}

const special = fc.constantFrom(
  "undefined",
  "null",
  "true",
  "0",
  "-0",
  "1",
  "'1'",
  "NaN",
  "1n",
  "Symbol.iterator",
  "new Date(0)",
  "new Date(1)",
  "/a/",
  "/a/g",
  "Object(1)",
  "Object('a')",
  "Object(1n)",
  "Buffer.from('a')",
  "new Uint8Array([97])",
  "new Float64Array([-0])",
  "new Float64Array([0])",
);
const callable = fc.constantFrom(
  "() => {}",
  "async function a() {}",
  "({ *b() {} }).b",
  "class A extends Map {}",
);
const inspected = nested(
  fc.oneof(
    special,
    text,
    callable,
    fc.double().map(String),
    code`Buffer.from([${byteList}])`,
  ),
  9,
);
const inspectOption = fc.oneof(
  code`depth: ${oneOf("0 1 null")}`,
  code`compact: ${oneOf("true false 1")}`,
  code`breakLength: ${oneOf("20 120")}`,
  code`${oneOf("sorted maxArrayLength maxStringLength")}: 0`,
  fc.constant("sorted: true"),
);

const comparable = fc.oneof(
  special,
  fc.constantFrom(
    "new Error('a')",
    "new TypeError('a')",
    "new Error('a', { cause: 1 })",
    "new Error('a', { cause: undefined })",
    "new Date(NaN)",
    "new (class Item {})()",
    "Object.create({})",
    "{}",
    "new ArrayBuffer(1)",
    "new URL('a:1')",
    "{ [Symbol.iterator]: 1 }",
  ),
);
/** Two values of the same shape, because unrelated values are rarely equal. */
const pair = (hasCollections: boolean): Source =>
  code`...((x, y) => [[x(), y()], ${oneOf("[x(),y()] [y(),x()] [x(),x()]")}])(() => (${comparable}), () => (${comparable}))
    .map(([x, y]) => (${nested(oneOf("x y"), 2, hasCollections)}))`;

const eventName = oneOf("'a' 'error' 'newListener' events.errorMonitor");
const emitterCall = fc.oneof(
  code`${oneOf("on once prependListener prependOnceListener off listenerCount")}(${eventName}, ${oneOf("f g")})`,
  code`${oneOf("emit emit listeners rawListeners listenerCount removeAllListeners")}(${eventName})`,
  oneOf("eventNames() on('error',g)"),
);

const message = oneOf(
  "undefined null 1 '' 'a' Error('a') ()=>'a' ()=>1 ()=>{throw(1)}",
);
const thrower = oneOf(
  "()=>{} ()=>{throw(1)} ()=>{throw(TypeError('a'))} ()=>{throw(Error('b'))}",
);
const expectation = oneOf(
  "undefined TypeError /a/ 'a' 'c' 1 {} {message:'a'} {message:/b/} Error('b') ()=>true ()=>1",
);

export const DATA_FILES = {
  text: "\ufeffa: é😀\r\n`${b}`\u2028\0\n// wasmfnImportMeta try {\n",
  "UTF 16": utf16("é\n"),
  empty: "",
  "sub/ü#%": Buffer.from([0xff, 0, 0xe2, 0x82, 0x41]),
};
const dataPath = fc
  .tuple(
    fc.constantFrom("", "./", "sub/../", "missing/../"),
    fc.constantFrom(...Object.keys(DATA_FILES), ".", "sub", "link", "missing"),
    fc.constantFrom("", "", "", "/", "/below"),
    fc.constantFrom("String", "Buffer.from", "url.pathToFileURL"),
  )
  .map(
    ([start, name, end, type]) => `${type}(data + "/${start}${name}${end}")`,
  );
const fileOperation = fc.constantFrom(
  ...[null, "utf8", "base64", "latin1", "utf16le", "none"].map(
    (name) => `fs.readFileSync(file, ${JSON.stringify(name)})`,
  ),
  "fs.promises.readFile(file, { encoding: 'utf-8' })",
  "util.promisify(fs.readFile)(file)",
  "fs.existsSync(file)",
  "fs.promises.access(file, fs.constants.R_OK)",
  "fs.promises.readdir(file)",
  "fs.readdirSync(file, { withFileTypes: true }).map((each) => [each.name, each.isFile(), each.isDirectory(), each.isSymbolicLink(), typeof each.path])",
  "fs.statSync(file).isDirectory() || fs.statSync(file).size",
  "caught(() => fs.readFileSync(file))?.message.replace(data, '')",
);

export const GENERATED: Record<string, Source> = {
  fs: fc
    .tuple(dataPath, fileOperation)
    .map(([file, operation]) => `((file) => ${operation})(${file})`),
  "crypto hashing": fc.oneof(
    code`crypto.createHash(${algorithm}).update(${update}).copy().update(${update}).digest(${encoding})`,
    code`crypto.createHmac(${algorithm}, ${data}).update(${update}).digest(${encoding})`,
    code`crypto.hash(${algorithm}, ${data}, ${encoding})`,
  ),
  "argument validation": fc.oneof(
    code`typeof crypto.${oneOf("randomBytes randomInt randomUUID timingSafeEqual")}(${listOf(invalid, 2)})`,
    code`crypto.randomFillSync(new Uint16Array(2), ${listOf(invalid, 2)}).length`,
    code`crypto.createHmac("md5", ${invalid}).update(${invalid}).digest(${invalid})`,
    code`path.${oneOf("join basename dirname parse format normalize")}(${listOf(invalid, 2)})`,
    code`${oneOf("util.promisify util.callbackify util.inherits url.fileURLToPath")}(${invalid})`,
    code`typeof new events().${oneOf("on off once setMaxListeners")}(${invalid}, ${invalid})`,
    code`timers.setTimeout(${invalid})`,
    code`events.listenerCount(${oneOf("1 {} new(events)")}, "a")`,
    code`timers.setImmediate(1, ${fc.oneof(invalid, code`{ ${oneOf("ref signal")}: ${invalid} }`)})`,
  ),
  path: fc.oneof(
    code`["normalize", "dirname", "extname", "parse", "isAbsolute"].map((name) => path.posix[name](${path}))`,
    code`[path.join(${listOf(path)}), path.resolve("/", ${listOf(path)}), path.basename(${path}, ${path})]`,
    code`[path.relative("/" + ${path}, "/" + ${path}), path.relative(${downwardPath}, ${downwardPath})]`,
    code`path.format({ ${listOf(code`${oneOf("root dir base name ext")}: ${path}`)} })`,
  ),
  url: fc.oneof(
    code`url.pathToFileURL("/" + ${path} + ${text} + "a" + ${path}).href`,
    code`url.fileURLToPath(${quoted(oneOf("file:/// file://localhost/ file://host/ a:/"))} + ${urlPath})`,
  ),
  "util.inspect": code`util.inspect(${inspected}, { ${listOf(inspectOption, 2)} })`,
  "util.format": code`util.format(${textOf(oneOf("%s %d %i %f %O %c %% % a"), 4)}, ${listOf(fc.oneof(special, text, quoted(fc.dictionary(oneOf("a b"), fc.array(fc.nat())))))})`,
  "util.types": code`Object.keys(util.types).sort()
    .filter((name) => !/Key|EventTarget|External|Module|Proxy/.test(name) && types[name](${fc.oneof(comparable, callable, bytes, oneOf("Promise.resolve() (new(Map)).keys() new(Set) new(WeakMap) (function*(){})() Object.create(Map.prototype) Object.create(Error.prototype) arguments"))}))`,
  "util.isDeepStrictEqual": code`util.isDeepStrictEqual(${pair(true)}, ${oneOf("undefined undefined 0 1")})`,
  assert: fc.oneof(
    code`${oneOf("assert strictAssert")}.${oneOf("deepEqual notDeepEqual")}(${pair(false)})`,
    code`${oneOf("assert strictAssert")}.${oneOf("equal notEqual")}(${special}, ${special}, ${listOf(message, 2)})`,
    code`assert.${oneOf("ok strict ifError")}(${special}, ${listOf(message, 2)})`,
    code`assert.fail(${listOf(oneOf("undefined null 1 '' 'a' Error('a')"), 2)})`,
    code`assert.${oneOf("match doesNotMatch")}(${invalid}, ${oneOf("/a/ /b/ 'a'")}, ${listOf(message, 1)})`,
    code`assert.${oneOf("throws doesNotThrow")}(${thrower}, ${expectation})`,
    code`assert.${oneOf("rejects doesNotReject")}(async ${thrower}, ${expectation})`,
  ),
  events: code`{
    const log = [];
    const emitter = new events.EventEmitter();
    const [f, g] = ["f", "g"].map((name) => (...args) => log.push([name, args]));
    for (const step of [${listOf(code`() => emitter.${emitterCall}`, 20)}])
      log.push(caught(() => { const result = step(); log.push(result === emitter || result); })?.message);
    return log;
  }`,
};
