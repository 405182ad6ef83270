const base = ["util", "common"];
const middle = ["admission", "loader", "engine", "egress"];

/** The folders of src/ that each folder may import. src/cli may import all of them. */
const mayImport = {
  runtime: ["config", "function", ...middle, ...base, "gen"],
  config: ["loader", ...base],
  function: [...middle, ...base, "gen"],
  ...Object.fromEntries(middle.map((folder) => [folder, [...base, "gen"]])),
  util: ["common"],
};

const COMPARE = "src/cli/module/compare";
/** The stages of `module compare`, in order. Its shared files are below all of them. */
const compareStages = ["inputs", "run", "diff", "verdict", "report"];

/** The import rules of the house: `npm run lint:deps`. */
const rules = [
  {
    name: "nothing-imports-in-a-circle",
    comment: "Move what both need into a file of its own.",
    from: {},
    to: { circular: true },
  },
  {
    name: "every-file-is-used",
    comment: "Delete it, or import it from where it is needed.",
    from: {
      orphan: true,
      path: "^(src|bench|scripts)/",
      pathNot: "^(src/main\\.ts|scripts/[^/]+\\.mjs)$",
    },
    to: {},
  },
  {
    name: "every-import-exists",
    comment: "Install it, or mend the path.",
    from: {},
    to: { couldNotResolve: true },
  },
  {
    name: "src-never-imports-test-bench-or-scripts",
    comment: "Move the code into src/, or hand it in as an argument.",
    from: { path: "^src/" },
    to: { path: "^(test|bench|scripts|examples|sdk)/" },
  },
  {
    name: "src-imports-no-development-package",
    comment: "Make it a dependency, or do without.",
    from: { path: "^src/" },
    to: {
      dependencyTypes: ["npm-dev", "npm-no-pkg", "npm-unknown"],
      dependencyTypesNot: ["type-only"],
    },
  },
  ...Object.entries(mayImport).map(([folder, others]) => ({
    name: `${folder}-imports-lower-layers-only`,
    comment:
      "Pass the value in as an argument. Shared types go to src/common/ports/.",
    from: { path: `^src/${folder}/` },
    to: {
      path: "^src/",
      pathNot: `^src/(${[folder, ...others].join("|")})/`,
    },
  })),
  {
    name: "common-imports-no-package",
    comment: "Every command loads it. Put the code in src/util.",
    from: { path: "^src/common/" },
    to: { pathNot: "^src/common/" },
  },
  {
    name: "generated-code-imports-only-protobuf",
    comment: "src/gen is written by a generator: change proto/ instead.",
    from: { path: "^src/gen/" },
    to: { pathNot: "^src/gen/|(^|/)node_modules/@bufbuild/protobuf/" },
  },
  {
    name: "only-function-and-runtime-import-egress",
    comment: "Take a RunEgress (src/common/ports.ts) as an argument.",
    from: {
      path: "^src/",
      pathNot: "^src/((egress|function|runtime)/|cli/process\\.ts$)",
    },
    to: { path: "^src/egress/" },
  },
  {
    name: "other-folders-import-a-folders-index-only",
    comment:
      "Export it from that folder's index.ts, if it is meant for others.",
    from: { path: "^src/([^/]+)/" },
    to: {
      path: "^src/(function|admission|loader|engine|egress)/",
      pathNot: "^src/($1/|[^/]+/index\\.ts$|[^/]+/[^/]+/index\\.ts$)",
    },
  },
  {
    name: "only-render-imports-its-helpers",
    comment: "Move code that several commands need to src/cli/pipeline.",
    from: { path: "^src/", pathNot: "^src/cli/render(/|\\.ts$)" },
    to: { path: "^src/cli/render/" },
  },
  ...compareStages.map((stage, at) => ({
    name: `only-later-stages-of-compare-import-${stage}`,
    comment: `Move the code to an earlier stage, or a shared type to ${COMPARE}/.`,
    from: {
      path: `^${COMPARE}/`,
      pathNot: `^${COMPARE}/(${compareStages.slice(at).join("|")})/`,
    },
    to: { path: `^${COMPARE}/${stage}/` },
  })),
  {
    name: "policy-layers-import-no-folder-below-them",
    comment: "Move a shared type to src/admission/policy/response-layer.ts.",
    from: { path: "^src/admission/policy/[^/]+$" },
    to: { path: "^src/admission/policy/[^/]+/" },
  },
  {
    name: "confinement-imports-neither-of-its-users",
    comment: "Pass what the rule needs as an argument.",
    from: { path: "^src/admission/policy/confinement/" },
    to: { path: "^src/admission/policy/(response|predictions)/" },
  },
  {
    name: "crossplane-rules-import-no-command",
    comment: "Pass what the rule needs in a Reconcile (reconcile.ts).",
    from: { path: "^src/cli/crossplane/" },
    to: { path: "^src/cli/", pathNot: "^src/cli/(crossplane|common|files)/" },
  },
  {
    name: "function-features-do-not-import-each-other",
    comment: "Move shared code to src/function/protobuf, state or secrets.",
    from: {
      path: "^src/function/(protobuf|state|secrets|recording|response-policy|restricted)/",
    },
    to: {
      path: "^src/function/(recording|response-policy|restricted)/",
      pathNot: "^src/function/$1/",
    },
  },
  {
    name: "only-engine-native-loads-the-addon",
    comment: "Ask src/engine for it.",
    from: { path: "^src/", pathNot: "^src/engine/native\\.ts$" },
    to: { path: "\\.node$|^module$|^node:module$" },
  },
  {
    name: "only-the-engine-imports-its-native-face",
    comment: "Go through src/engine/index.ts.",
    from: { path: "^src/", pathNot: "^src/engine/" },
    to: { path: "^src/engine/native\\.ts$" },
  },
  {
    name: "the-commit-is-only-reported",
    comment:
      "Modules, cache keys and peers must not depend on it. Give the format its own version.",
    from: {
      path: "^src/",
      pathNot: "^src/(cli/(program|serve)|function/metrics/metrics)\\.ts$",
    },
    to: { path: "^src/util/build-info\\.ts$" },
  },
  {
    name: "only-admission-imports-cedar",
    comment: "Policies are decided in src/admission.",
    from: { path: "^src/", pathNot: "^src/admission/" },
    to: { path: "(^|/)node_modules/@cedar-policy/" },
  },
  {
    name: "only-the-loader-and-the-egress-client-use-undici",
    comment: "Outbound HTTP leaves through one of these two.",
    from: { path: "^src/", pathNot: "^src/(loader|egress)/" },
    to: { path: "(^|/)node_modules/undici/" },
  },
  {
    name: "only-function-and-cli-know-grpc",
    comment: "Throw an error with a code; src/function says it in gRPC.",
    from: { path: "^src/", pathNot: "^src/(function|cli)/" },
    to: { path: "(^|/)node_modules/(@grpc/|grpc-)" },
  },
];

export default {
  forbidden: rules.map((rule) => ({ ...rule, severity: "error" })),
  options: {
    doNotFollow: { path: "node_modules" },
    exclude: {
      path: "^(dist|build|examples|sdk|test/guests/typescript|bench/guests)/",
    },
    tsConfig: { fileName: "tsconfig.json" },
    tsPreCompilationDeps: true,
    enhancedResolveOptions: {
      exportsFields: ["exports"],
      conditionNames: ["import", "require", "node", "default", "types"],
    },
  },
};
