/**
 * Generates the Node.js built-in modules of a bundle. The files in node/ have the supported members. Every other member
 * that the build's own Node.js has becomes a denial.
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import path from "node:path";

import { parse } from "../syntax.js";

/** @typedef {NonNullable<import("../unsupported.js").Shape>} Shape */
/** @typedef {{ file: string, name: string }} Import */

const ADAPTER = path.dirname(import.meta.dirname);
/** A generated file, as `<form>:<module>`. */
const GENERATED = /^(?:import|require|unsupported):/;
const namespace = "wasmfn";

/** @type {Record<string, Shape>} */
const shapes = {};

/**
 * @param {Import[]} imports the only ones that the plugin resolves
 * @returns {import("esbuild").Plugin}
 */
export function builtInModules(imports) {
  const modules = imports.map(({ name }) => moduleOf(name));
  /** @param {import("esbuild").PluginBuild} build */
  function setup(build) {
    if (imports.length === 0) return;
    loadShapes(modules);
    const names = new Set(imports.map(({ name }) => name));
    const filter = new RegExp(`^(?:${[...names].join("|")})$`);
    build.onResolve({ filter }, ({ path: name, importer, kind }) => {
      const isProvided = imports.some(
        (each) => each.name === name && path.resolve(each.file) === importer,
      );
      if (!isProvided) return undefined;
      const form = kind === "require-call" ? "require" : "import";
      return { path: `${form}:${moduleOf(name)}`, namespace };
    });
    build.onResolve({ filter: GENERATED }, ({ path: file }) => ({
      path: file,
      namespace,
    }));
    build.onLoad({ filter: GENERATED, namespace }, ({ path: file }) => ({
      contents: generate(file),
      resolveDir: ADAPTER,
    }));
  }
  return { name: "built-in modules", setup };
}

/**
 * @param {string} name of a built-in module, as in an import
 * @returns {string} the same for all of its names
 */
export function moduleOf(name) {
  return name.replace(/^node:/, "").replace("path/posix", "path");
}

/**
 * @param {string} name as in an import
 * @returns {boolean} whether it is a built-in module with supported members
 */
export function isSupported(name) {
  return (
    isBuiltin(name) && existsSync(path.join(ADAPTER, fileOf(moduleOf(name))))
  );
}

/**
 * @param {string} file
 * @returns {string} its code
 */
function generate(file) {
  const [form, module = ""] = file.split(":");
  if (form === "require")
    return `module.exports = require("import:${module}").default;`;

  loadShapes([module]);
  const shape = shapes[module] ?? { members: {} };
  const supported = supportedMembers(module);
  const others = Object.entries(shape.members).filter(
    ([member]) => !supported.includes(member),
  );
  // It is CommonJS, so that esbuild reads a member where it is used, and not where it is imported.
  if (form === "unsupported") {
    const missing = { ...shape, members: Object.fromEntries(others) };
    return `import { unsupported } from "./unsupported.js";
      module.exports = unsupported("${module}", ${JSON.stringify(missing)});`;
  }

  const implementation = isSupported(module)
    ? `import * as supported from "${fileOf(module)}";
      export * from "${fileOf(module)}";`
    : "const supported = {};";
  return `${implementation}
    import { defaultExport } from "./unsupported.js";
    import missing from "unsupported:${module}";
    export { ${others.map(([member]) => member).join(", ")} } from "unsupported:${module}";
    export default /* @__PURE__ */ defaultExport(supported, missing);`;
}

/**
 * @param {string} module
 * @returns {string[]}
 */
function supportedMembers(module) {
  if (!isSupported(module)) return [];
  const file = path.join(ADAPTER, fileOf(module));
  const { staticExports } = parse(readFileSync(file, "utf8")).module;
  return staticExports
    .flatMap(({ entries }) => entries)
    .map(({ exportName }) => exportName.name ?? "default");
}

/**
 * @param {string} module
 * @returns {string} relative to the adapter
 */
function fileOf(module) {
  return `./node/${module.replace("/", "-")}.js`;
}

/**
 * @param {string[]} modules
 * @returns {void}
 */
function loadShapes(modules) {
  const unknown = new Set(modules.filter((module) => !(module in shapes)));
  if (unknown.size === 0) return;
  const script = path.join(import.meta.dirname, "describe.js");
  const json = execFileSync(
    process.execPath,
    ["--no-warnings", script, ...unknown],
    // A preloaded script could add members, or print.
    { encoding: "utf8", env: { ...process.env, NODE_OPTIONS: "" } },
  );
  Object.assign(shapes, JSON.parse(json));
}
