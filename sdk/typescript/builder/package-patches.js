/** Patches the adapter's own packages while they are bundled. package.json pins their versions. */
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";

/** @type {Record<string, [original: string, replacement: string][]>} */
const PATCHES = {
  "events/events.js": [
    // node/internal/emitter.js checks the constructor's options.
    [
      "EventEmitter.init.call(this);",
      "EventEmitter.init.call(this, arguments[0]);",
    ],
    // removeAllListeners() must also report the events that are named by symbols.
    ["Object.keys(events);", "Reflect.ownKeys(events);"],
  ],
  "node-inspect-extracted": [
    // The engine lacks these globals, and the package does not need them.
    ['["Atomics","JSON",', '["JSON",'],
    [
      "e.SafeFinalizationRegistry=I(b,class extends b{}),e.SafeWeakRef=I(O,class extends O{}),",
      "",
    ],
    // To recognize a stack overflow, the package would cause one, which is a denial.
    ["if(!We(n))throw n;", "throw n;"],
    // The package takes any frozen object without a prototype for a native pointer.
    ["if(Je(e)){", "if(false){"],
    // Node.js lists the built-in classes before it defines these, so %s calls their toString().
    ["/^[A-Z][a-zA-Z0-9]+$/", "/^(?!Buffer$|URL)[A-Z][a-zA-Z0-9]+$/"],
    // node/internal/inspect.js provides the hooks.
    ["let $n,Pn,xn;", "let $n,Pn,xn,hooks={};"],
    [
      "t.exports={identicalSequenceRange:",
      "t.exports={hooks,identicalSequenceRange:",
    ],
    [
      "const l=e;let s=0,",
      "const l=e;let s=0;for(let p;p=hooks.proxyTarget(e,t);s++)e=p;let ",
    ],
    [
      "let u=function(t,e,o,i){",
      "let u=function(t,e,o,i){hooks.checkObject(e,t);",
    ],
    ['e=Kt(e,"NFC")', "hooks.checkWidth(e)"],
    ["try{n=e.stack}", "try{n=hooks.stackOf(e)}"],
    ["Ue(e)&&", "hooks.isGeneratorFunction(e)&&"],
    ["He(e)&&", "hooks.isAsyncFunction(e)&&"],
  ],
};

/** @type {import("esbuild").Plugin} */
export const packagePatches = {
  name: "package-patches",
  setup(build) {
    const require = createRequire(import.meta.url);
    for (const [name, patches] of Object.entries(PATCHES)) {
      const file = require.resolve(name);
      const filter = new RegExp(
        `^${file.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&")}$`,
      );
      build.onLoad({ filter }, async () => {
        let contents = await readFile(file, "utf8");
        for (const [original, replacement] of patches) {
          const parts = contents.split(original);
          if (parts.length !== 2)
            throw new Error(
              `cannot patch ${name}: expected one occurrence of ${original}`,
            );
          contents = parts.join(replacement);
        }
        return { contents };
      });
    }
  },
};
