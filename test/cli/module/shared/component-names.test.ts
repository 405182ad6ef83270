import { open } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  type ComponentNames,
  readComponentNames,
} from "../../../../src/cli/module/shared/component-names.js";
import { assembleText, guest } from "../../../support/guests.js";
import { dirOf } from "../../../support/harness/workspace.js";

describe("cli/module/shared/component-names", () => {
  it.each([
    {
      name: "v2/hello",
      want: { imports: [], exports: ["run"] },
    },
    {
      name: "p2/stdio",
      want: {
        imports: expect.arrayContaining([
          expect.stringMatching(/^wasi:io\/streams@0\.2\.\d+$/),
        ]) as string[],
        exports: ["run"],
      },
    },
    {
      name: "v2/log",
      want: {
        imports: expect.arrayContaining(["log"]) as string[],
        exports: ["run"],
      },
    },
  ])(
    "reads the import and export names of the test component $name",
    async ({ name, want }) => {
      expect(await namesOf(await guest(name))).toEqual(want);
    },
  );

  it("reads every kind of import and export, in order", async () => {
    const component = await assembleText(`(component
      (import "f" (func $f (param "x" u8)))
      (import "a:b/i@1.2.3" (instance $i (export "g" (func))))
      (import "r" (type $r (sub resource)))
      (import "t" (type $t (eq $r)))
      (import "c" (component $c))
      (import "m" (core module $m))
      (export "e1" (func $f))
      (export "a:b/e2" (instance $i))
      (import "late" (func))
      (export "e3" (type $r))
      (export "e4" (func $f) (func (param "x" u8)))
      (export "e5" (component $c))
      (export "e6" (core module $m))
    )`);

    expect(await namesOf(component)).toEqual({
      imports: ["f", "a:b/i@1.2.3", "r", "t", "c", "m", "late"],
      exports: ["e1", "a:b/e2", "e3", "e4", "e5", "e6"],
    });
  });

  it("skips the names of nested components and modules", async () => {
    const component = await assembleText(`(component
      (component (import "inner" (func)) (export "innermost" (func 0)))
      (core module (import "core" "inner" (func)) (export "core" (func 0)))
      (import "outer" (func))
    )`);

    expect(await namesOf(component)).toEqual({
      imports: ["outer"],
      exports: [],
    });
  });

  it("reads multi-byte lengths and non-ASCII names", async () => {
    const content = [0x81, 0, ...name("é".repeat(100)), 1, 0x80, 1];

    expect(await namesOf(component(section(10, content)))).toEqual({
      imports: ["é".repeat(100)],
      exports: [],
    });
  });

  it.each([
    {
      name: "an empty file",
      bytes: Buffer.alloc(0),
      want: /unexpected end of file$/,
    },
    {
      name: "a core module",
      bytes: Buffer.from("\0asm\x01\0\0\0"),
      want: /invalid preamble$/,
    },
    {
      name: "a section that is longer than the file",
      bytes: component([3, 100, 0]),
      want: /invalid section length$/,
    },
    {
      name: "a length over 32 bits",
      bytes: component([3, 0xff, 0xff, 0xff, 0xff, 0x1f]),
      want: /invalid integer$/,
    },
    {
      name: "a truncated length",
      bytes: component([3, 0xff]),
      want: /unexpected end of file$/,
    },
    {
      name: "an overlong length encoding",
      bytes: component([3, 0xff, 0xff, 0xff, 0xff, 0xff, 0]),
      want: /invalid integer$/,
    },
    {
      name: "an import count that is too high",
      bytes: component(section(10, [2, ...name("a"), 1, 0])),
      want: /unexpected end of file$/,
    },
    {
      name: "an import count that is too low",
      bytes: component(section(10, [0, 0])),
      want: /trailing bytes in a section$/,
    },
    {
      name: "a name that extends past its section",
      bytes: component(section(10, [1, 0, 5, 0x61])),
      want: /unexpected end of file$/,
    },
    {
      name: "a name that is not valid UTF-8",
      bytes: component(section(10, [1, 0, 1, 0xff, 1, 0])),
      want: /not valid/,
    },
    {
      name: "an unknown name kind",
      bytes: component(section(10, [1, 2, 1, 0x61, 0, 1, 0])),
      want: /unknown name kind$/,
    },
    {
      name: "a value import",
      bytes: component(section(10, [1, ...name("a"), 2, 1, 0x7f])),
      want: /unsupported definition kind$/,
    },
    {
      name: "a core function export",
      bytes: component(section(11, [1, ...name("a"), 0, 0, 0, 0])),
      want: /unsupported definition kind$/,
    },
    {
      name: "more than 1 MiB of names",
      bytes: component(
        section(10, [1, ...name("a".repeat(700_000)), 1, 0]),
        section(11, [1, ...name("b".repeat(700_000)), 1, 0, 0]),
      ),
      want: /names are too long$/,
    },
  ])("refuses $name", async ({ bytes, want }) => {
    await expect(namesOf(bytes)).rejects.toThrow(want);
  });
});

async function namesOf(bytes: Uint8Array): Promise<ComponentNames> {
  const dir = dirOf({ "c.wasm": bytes });
  const file = await open(join(dir, "c.wasm"));
  try {
    return await readComponentNames(file, bytes.length);
  } finally {
    await file.close();
  }
}

function component(...sections: readonly (readonly number[])[]): Buffer {
  return Buffer.from([0, 0x61, 0x73, 0x6d, 0x0d, 0, 1, 0, ...sections.flat()]);
}

function section(id: number, content: readonly number[]): number[] {
  return [id, ...leb(content.length), ...content];
}

function name(text: string): number[] {
  const bytes = Buffer.from(text, "utf8");
  return [0, ...leb(bytes.length), ...bytes];
}

function leb(value: number): number[] {
  return value < 0x80
    ? [value]
    : [(value & 0x7f) | 0x80, ...leb(Math.floor(value / 0x80))];
}
