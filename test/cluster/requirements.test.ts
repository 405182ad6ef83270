import { create as createMessage } from "@bufbuild/protobuf";
import { expect, it } from "vitest";
import { parse } from "yaml";

import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import { moduleWithResponse } from "../support/fixed-response.js";
import { codeBlock } from "../support/code-blocks.js";
import { API_VERSION, define } from "./definitions.js";
import { create, kubectl, waitFor } from "./kubectl.js";
import { publishCanned, stepOf } from "./modules.js";

const CROSSPLANE = "system:serviceaccount:crossplane-system:crossplane";

const resources = {
  namespace: {
    apiVersion: "v1",
    kind: "Namespace",
    match: { case: "matchName", value: "default" },
  },
  classes: {
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    match: { case: "matchLabels", value: { labels: { tier: "fast" } } },
  },
};

it("the migration recipe's ClusterRole lets Crossplane read the required kinds", async () => {
  const response = createMessage(RunFunctionResponseSchema, {
    requirements: { resources },
  });
  publishCanned("reader", await moduleWithResponse(response));
  define("Reader", "Cluster", [stepOf("reader")]);
  const xr = {
    apiVersion: API_VERSION,
    kind: "Reader",
    metadata: { name: "shop" },
    spec: {},
  };
  expect(() => kubectl(["get", "storageclasses", "--as", CROSSPLANE])).toThrow(
    "forbidden",
  );

  create(parse(codeBlock("docs/migration-recipes.md", "yaml", "ClusterRole")));
  create(xr);

  waitFor("Synced", xr);
});
