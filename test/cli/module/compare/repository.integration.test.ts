/** The gate on a repository of several Compositions and kinds. */
import { beforeEach, describe, expect, it } from "vitest";

import { inputOf, xr } from "../../../support/buckets.js";
import { missingTool } from "../../../support/tools.js";
import {
  composes,
  compositionOf,
  containerStep,
  expectReport,
  listOf,
  moduleStep,
  usePipelines,
  xrdOf,
} from "./pipelines.js";

const TEXT = { type: "string" };
const DB = [
  moduleStep("main", [
    { compose: "db" },
    { when: "spec.large", compose: "replica" },
  ]),
];
const EDITED = [moduleStep("main", composes("db", "replica", "cache"))];
const SHOP = {
  resources: ["db", "replica"],
  spec: { large: "yes" },
  own: { compositionRef: { name: "buckets" } },
};
const QUEUE = { ...xr("a/example", {}, { uid: undefined }), kind: "XQueue" };

function composition(name, pipeline, kind = "XBucket") {
  const one = compositionOf(pipeline, {}, name);
  one.spec.compositeTypeRef.kind = kind;
  return one;
}

const DEPLOYED = {
  buckets: composition("buckets", DB),
  spare: composition("spare", DB),
  queues: composition("queues", DB, "XQueue"),
};

describe.skipIf(missingTool("go"))("module compare of a repository", () => {
  const { compare, write, writeExport } = usePipelines();

  /** @param edits Compositions by name; null deletes one */
  function run(edits, flags = "--allow-changes") {
    write("base.yaml", listOf(Object.values(DEPLOYED)));
    write(
      "head.yaml",
      listOf(Object.values({ ...DEPLOYED, ...edits }).filter(Boolean)),
    );
    return compare(
      `--xrs xrs.yaml -o observed.yaml --composition base.yaml --new-composition head.yaml ${flags}`,
    );
  }
  const gate = (edits, flags = "") => run(edits, `--allow-changes ${flags}`);

  beforeEach(() => {
    writeExport(SHOP);
    write("queue.yaml", QUEUE);
    write("apis/bucket/definition.yaml", xrdOf({ large: TEXT }));
    write("apis/bucket/composition.yaml", DEPLOYED.buckets);
    write(
      "apis/queue/definition.yaml",
      xrdOf({ large: { ...TEXT, default: "yes" } }, {}, "XQueue"),
    );
  });

  describe("--xrd", () => {
    const QUEUES = {
      queues: composition(
        "queues",
        [moduleStep("main", composes("db"))],
        "XQueue",
      ),
    };

    it.each([
      "--xrd apis",
      "--xrd apis/bucket/definition.yaml --xrd apis/queue/definition.yaml",
      "--xrd apis --xrd apis/queue",
    ])("applies each XRD to its own kind: %s", async (flags) => {
      expectReport(
        await gate(QUEUES, `--xrs queue.yaml ${flags}`),
        1,
        /XQueue\/a\/example +changes .*\n +replica \(ConfigMap\) +removed[^]*1 not reached/u,
      );
    });

    it("compares the XRs of an unchanged Composition if their XRD changes them", async () => {
      write("apis/bucket/definition.yaml", xrdOf());

      expectReport(
        await gate({ spare: composition("spare", EDITED) }, "--xrd apis"),
        1,
        /replica \(ConfigMap\) +removed/u,
      );
    });

    it.each([
      ["an unchanged Composition", {}, "--allow-changes"],
      ["an edit of another one", QUEUES, "--allow-changes --xrs queue.yaml"],
      [
        "an XR that Git replaces",
        {},
        "--allow-changes --xrs shop.yaml --deployed-xrs shop.yaml",
      ],
      ["a comparison that is no gate", {}, ""],
    ])(
      "is inconclusive for an exported kind that it does not define, with %s",
      async (_name, edits, flags) => {
        write(
          "shop.yaml",
          xr("a/shop", { crossplane: SHOP.own }, { uid: undefined }),
        );
        write("queues.yaml", xrdOf({}, {}, "XQueue"));

        expectReport(
          await run(edits, `--xrd queues.yaml ${flags}`),
          2,
          /shop +could not be compared: --xrd does not define .* XBucket, .*: pass that XRD too/u,
        );
      },
    );

    it("only names such a kind if its XRs are from Git", async () => {
      expectReport(
        await gate(QUEUES, "--xrs queue.yaml --xrd apis/bucket"),
        0,
        /note: --xrd does not define example.org\/v1 XQueue/u,
      );
    });

    it.each([
      [
        xrdOf({}, {}, "XOther"),
        "",
        /--xrd: expected the definition of example.org\/v1 XBucket, .* got .*xothers/u,
      ],
      [
        xrdOf(),
        "--xrd apis",
        /--xrd: expected one XRD of example.org\/v1 XBucket, got other.yaml.* and apis/u,
      ],
      [
        DEPLOYED.buckets,
        "",
        /--xrd: other.yaml.*: expected an .* CompositeResourceDefinition, got /u,
      ],
      ["", "", /--xrd: expected the definition of .* got nothing/u],
    ])("refuses a wrong file (%#)", async (content, flags, text) => {
      write("other.yaml", content);

      expectReport(await gate({}, `--xrd other.yaml ${flags}`), 2, text);
    });
  });

  describe("the XRs of an unchanged Composition, if a file that all XRs get may be edited too", () => {
    function gateBeside(pipeline, flags = "--context-values isNew=true") {
      const buckets = composition("buckets", pipeline);
      write("base.yaml", listOf([buckets, DEPLOYED.spare]));
      write("head.yaml", listOf([buckets, composition("spare", EDITED)]));
      return compare(
        `--xrs xrs.yaml -o observed.yaml --composition base.yaml --new-composition head.yaml ${flags} --include-creation --allow-changes`,
      );
    }
    const withRule = (rule) => [
      moduleStep("main", [...composes("db", "replica"), rule]),
    ];
    const unloadable = {
      ...DB[0],
      input: inputOf({ module: { type: "Path", path: "absent.wasm" } }),
    };

    it.each([
      [
        "loses a resource",
        { drop: "db" },
        /neither version returns the existing resource "db"/u,
      ],
      [
        "fails",
        { fatal: "no way" },
        /is Synced in the cluster, and both versions fail here/u,
      ],
    ])("stop the gate if one %s", async (_name, rule, text) => {
      expectReport(
        await gateBeside(withRule({ when: "context.isNew", ...rule })),
        2,
        text,
      );
    });

    it("stop the gate if the required resources lack one that they need", async () => {
      write("required.yaml", {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { name: "other" },
      });
      writeExport({ ...SHOP, resources: [], spec: { does: "require" } });

      expectReport(
        await gateBeside([moduleStep("main", {})], "-e required.yaml"),
        2,
        /could not be compared: .*settings/u,
      );
    });

    it("are not reached if they fit their export", async () => {
      const { code, stderr, stdout } = await gateBeside(DB);

      expect(stdout + stderr).toBe(`not reached by the rollout:
  XBucket/a/shop    its Composition is not changed
note: the Composition "spare" is edited, and no XR was compared for it
0 of 0 the same, 1 not reached by the rollout
`);
      expect(code).toBe(0);
    });

    it.each([
      [
        "need a container",
        [containerStep("environment-configs"), ...DB],
        "--target",
      ],
      ["need a module that is absent", [unloadable], "absent.wasm"],
      ["have an invalid pipeline", [], "expected at least one step"],
      [
        "fail, which an XRD alone cannot cause",
        withRule({ fatal: "no way" }),
        "no way",
      ],
    ])(
      "are listed as not checked if they %s",
      async (_name, pipeline, cause) => {
        expectReport(
          await gateBeside(pipeline, "--xrd apis"),
          0,
          new RegExp(
            `not changed, and it was not checked against its export: .*${cause}`,
            "u",
          ),
        );
      },
    );
  });

  describe("an edit that no XR tests", () => {
    it("is inconclusive if the export lacks the kind, until an example XR is given", async () => {
      const edits = { queues: composition("queues", EDITED, "XQueue") };

      expectReport(
        await gate(edits),
        2,
        /Composition\/queues +could not be compared: it is edited, and --xrs has no example.org\/v1 XQueue: export that kind, or pass an example XR/u,
      );
      expectReport(
        await gate(edits, "--xrs queue.yaml"),
        0,
        /cache \(ConfigMap\) +added/u,
      );
      expectReport(
        await gate(edits, "--only XBucket/a/shop"),
        0,
        /1 of 1 the same/u,
      );
    });

    it.each([
      ["edited", { spare: composition("spare", EDITED) }, "spare"],
      ["added", { topics: composition("topics", DB, "XTopic") }, "topics"],
    ])("passes with a note for an %s Composition", async (how, edits, name) => {
      const { code, stdout } = await gate(edits, "--output json");

      expect(JSON.parse(stdout).notes).toEqual([
        `the Composition "${name}" is ${how}, and no XR was compared for it`,
      ]);
      expect(code).toBe(0);
    });

    it("names a step's new Function", async () => {
      const functionRef = { name: "function-wsam" };

      expectReport(
        await gate({
          buckets: composition("buckets", [{ ...DB[0], functionRef }]),
        }),
        0,
        /the step "main" of the Composition "buckets" now calls the Function "function-wsam"/u,
      );
    });
  });

  describe("a pull request that reaches no XR", () => {
    const BUCKETS = { buckets: composition("buckets", EDITED) };

    it("passes the gate, but is no result without --allow-changes", async () => {
      expectReport(
        await gate({ spare: null }),
        0,
        /0 of 0 the same, 1 not reached/u,
      );
      expectReport(await run({ spare: null }, ""), 2, /1 not reached/u);
    });

    it("passes if every XR is held back", async () => {
      const own = {
        ...SHOP.own,
        compositionUpdatePolicy: "Manual",
        compositionRevisionRef: { name: "one" },
      };
      writeExport({ ...SHOP, own });

      expectReport(
        await gate(BUCKETS),
        0,
        /"buckets" is edited, and no XR was compared/u,
      );
    });

    it("passes for an unchanged pipeline of containers", async () => {
      write(
        "containers.yaml",
        composition("buckets", [containerStep("go-templating")]),
      );

      expectReport(
        await compare(
          "--xrs xrs.yaml --composition containers.yaml --new-composition containers.yaml --allow-changes",
        ),
        0,
        /shop +its pipeline is unchanged, and runs no module/u,
      );
    });

    it("does not pass with an empty export, or without a Composition that is in use", async () => {
      expectReport(
        await gate({ buckets: null }),
        2,
        /lacks its Composition "buckets"/u,
      );
      writeExport();
      expectReport(
        await gate(BUCKETS),
        2,
        /expected composite resources to compare, got none/u,
      );
    });
  });
});
