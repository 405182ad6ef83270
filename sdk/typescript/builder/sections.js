/** Reads, replaces and creates the sections of WebAssembly modules and components. */

/** @typedef {{ id: number, content: Uint8Array }} Section */

const HEADER_BYTES = 8;
const CUSTOM = 0;
const CORE_MODULE = 1;
const CODE = 10;
/** The memory, global, data and data count sections: what initialization changes in a core module. */
const STATE = new Set([5, 6, 11, 12]);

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
  const prefix = [];
  let size = content.length;
  for (; size > 0x7f; size >>>= 7) prefix.push((size & 0x7f) | 0x80);
  return [Uint8Array.of(...prefix, size), content];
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
