/** Reads, replaces and creates the sections of WebAssembly modules and components. */

/** @typedef {{ id: number, content: Uint8Array }} Section */

const HEADER_BYTES = 8;
const CUSTOM = 0;
const CORE_MODULE = 1;
const MEMORY = 5;
const GLOBAL = 6;
const CODE = 10;
const DATA = 11;
const DATA_COUNT = 12;
/** What initialization changes in a core module. */
const STATE = new Set([MEMORY, GLOBAL, DATA, DATA_COUNT]);
const I32_CONST = 0x41;
const END = 0x0b;
export const PAGE_BYTES = 65_536;
/** Wizer's limit too. */
const MAX_SEGMENTS = 10_000;
const MIN_GAP_BYTES = 16;

/**
 * @param {Uint8Array} module a core module
 * @returns {Uint8Array} the module with empty state sections, which is only useful for comparison
 */
export function withoutState(module) {
  return mapSections(module, ({ id, content }) =>
    STATE.has(id) ? new Uint8Array() : content,
  );
}

/**
 * @param {Uint8Array} component its first core module is the JavaScript engine
 * @param {Uint8Array} snapshot the same engine, initialized with other code
 * @returns {Uint8Array} the component with the snapshot's state
 */
export function withStateOf(component, snapshot) {
  const state = new Map(
    readSections(snapshot)
      .filter(({ id }) => STATE.has(id))
      .map(({ id, content }) => [id, content]),
  );
  let isFirst = true;
  return mapSections(component, ({ id, content }) => {
    if (id !== CORE_MODULE || !isFirst) return content;
    isFirst = false;
    return mapSections(content, (old) => state.get(old.id) ?? old.content);
  });
}

/**
 * @param {Uint8Array} component
 * @returns {Uint8Array} its first core module, the JavaScript engine
 */
export function engineOf(component) {
  const engine = readSections(component).find(({ id }) => id === CORE_MODULE);
  return engine?.content ?? new Uint8Array();
}

/**
 * @param {Uint8Array} module a core module
 * @param {Uint8Array} memory
 * @returns {Uint8Array} a module that starts with that memory
 */
export function withMemory(module, memory) {
  const ranges = nonZeroRanges(memory, MIN_GAP_BYTES);
  const count = Uint8Array.from(leb128(ranges.length));
  const segments = ranges.flatMap(({ start, end }) => [
    Uint8Array.of(0, I32_CONST, ...leb128(start, { isSigned: true }), END),
    ...sized(memory.subarray(start, end)),
  ]);
  /** @type {Record<number, Uint8Array>} */
  const contents = {
    // One memory, without a maximum.
    [MEMORY]: Uint8Array.of(1, 0, ...leb128(memory.length / PAGE_BYTES)),
    [DATA_COUNT]: count,
    [DATA]: Buffer.concat([count, ...segments]),
  };
  return mapSections(module, ({ id, content }) => contents[id] ?? content);
}

/**
 * @param {Uint8Array} module a core module
 * @param {Uint8Array} original has the same functions
 * @returns {Uint8Array} the module with the original's function bodies
 */
export function withCodeOf(module, original) {
  const code = readSections(original).find(({ id }) => id === CODE);
  return mapSections(module, ({ id, content }) =>
    id === code?.id ? code.content : content,
  );
}

/**
 * @param {string} name
 * @param {string} text
 * @returns {Uint8Array} a section that can be appended to a module or component
 */
export function customSection(name, text) {
  const content = Buffer.concat([
    ...sized(Buffer.from(name)),
    Buffer.from(text),
  ]);
  return Buffer.concat([Uint8Array.of(CUSTOM), ...sized(content)]);
}

/**
 * @param {Uint8Array} binary
 * @param {(section: Section) => Uint8Array} newContent
 * @returns {Uint8Array}
 */
function mapSections(binary, newContent) {
  const chunks = [binary.subarray(0, HEADER_BYTES)];
  for (const section of readSections(binary))
    chunks.push(Uint8Array.of(section.id), ...sized(newContent(section)));
  return Buffer.concat(chunks);
}

/**
 * @param {Uint8Array} content
 * @returns {Uint8Array[]} its size as LEB128, and the content
 */
function sized(content) {
  return [Uint8Array.from(leb128(content.length)), content];
}

/**
 * @param {number} value not negative
 * @param {{ isSigned?: boolean }} options
 * @returns {number[]}
 */
function leb128(value, { isSigned = false } = {}) {
  const maxLastByte = isSigned ? 0x3f : 0x7f;
  const bytes = [];
  for (; value > maxLastByte; value >>>= 7) bytes.push((value & 0x7f) | 0x80);
  return [...bytes, value];
}

/**
 * @param {Uint8Array} memory
 * @param {number} minGap fewer zeros than this do not end a range
 * @returns {{ start: number, end: number }[]}
 */
function nonZeroRanges(memory, minGap) {
  const ranges = [];
  let last;
  for (let at = 0; at < memory.length; at++) {
    if (memory[at] === 0) continue;
    if (last === undefined || at - last.end >= minGap) {
      if (ranges.length === MAX_SEGMENTS)
        return nonZeroRanges(memory, minGap * 2);
      last = { start: at, end: at };
      ranges.push(last);
    }
    last.end = at + 1;
  }
  return ranges;
}

/**
 * @param {Uint8Array} binary
 * @returns {Section[]}
 */
function readSections(binary) {
  const sections = [];
  let position = HEADER_BYTES;
  while (position < binary.length) {
    const id = Number(binary[position++]);
    let size = 0;
    for (let shift = 0, byte = 0x80; byte > 0x7f; shift += 7) {
      byte = Number(binary[position++]);
      size += (byte & 0x7f) * 2 ** shift;
    }
    sections.push({ id, content: binary.subarray(position, position + size) });
    position += size;
  }
  return sections;
}
