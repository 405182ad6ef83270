import eslint from "@eslint/js";
import { defineConfig, globalIgnores } from "eslint/config";
import regexp from "eslint-plugin-regexp";
import tseslint from "typescript-eslint";

const listening = "/^(on|once|(prepend|add)(Once)?Listener)$/";
const crashSignal = "/^SIG(SEGV|ILL|FPE|BUS)$/";
const noCrashSignals = {
  selector: [
    `CallExpression[callee.property.name=${listening}]`,
    `CallExpression[callee.property.value=${listening}]`,
  ]
    .flatMap((call) => [
      `${call} > Literal.arguments[value=${crashSignal}]`,
      `${call} > TemplateLiteral.arguments > TemplateElement[value.cooked=${crashSignal}]`,
    ])
    .join(", "),
  message:
    "libuv would replace wasmtime's handler and the first guest trap would hang the process: let these signals be",
};
const noDefaultExport = {
  selector:
    "ExportDefaultDeclaration, ExportSpecifier[exported.name='default']",
  message: "use a named export",
};
const noWallClock = {
  selector:
    "NewExpression[callee.name='Date'][arguments.length=0], CallExpression[callee.object.name='performance'][callee.property.name='now']",
  message: "take a Clock (src/common/ports.ts) as an argument",
};
const literal = ":matches(ArrayExpression, ObjectExpression)";
const noLiteralSpread = {
  selector: [
    `SpreadElement > ${literal}`,
    `SpreadElement > :matches(TSAsExpression, TSSatisfiesExpression) > ${literal}`,
  ].join(", "),
  message:
    "spreading a literal does nothing: write its elements or properties in place",
};
const noWarningPrefix = {
  selector:
    ":matches(TemplateElement[value.raw=/(^| )warning: /], Literal[value=/^warning: /]):not(FunctionDeclaration[id.name='warningText'] *)",
  message: "use warningText (src/cli/common/diagnostics.ts)",
};
const upperBound =
  "CallExpression[callee.property.name=/^toBeLessThan/] > MemberExpression.callee > CallExpression.object";
const noElapsedTimeBound = {
  selector: [
    // Durations by their names. `...AtMs` is a point in time.
    "Identifier[name=/^(ms|us|took.*|elapsed.*|.*(?<!At)(Ms|Us))$/]",
    "BinaryExpression[operator='-'] > CallExpression.left[callee.property.name=/^(now|bigint)$/]",
  ]
    .map((duration) => `${upperBound} ${duration}`)
    .join(", "),
  message:
    "an upper bound on elapsed time fails on a busy machine: assert on events, order or counts, use a fake clock, or measure it in bench/",
};
const noTestRetry = {
  selector: "Property[key.name='retry'][value.type='Literal']",
  message: "a retry hides races: make the test deterministic",
};

// Servers are made with createServer; whatever calls out goes through the loader or egress client.
const useTheClient =
  "outbound HTTP leaves through the loader or the egress client only (src/loader, src/egress)";
const noHttpClients = [
  ...["http", "https", "node:https", "http2", "node:http2", "axios"].map(
    (name) => ({ name, message: useTheClient, allowTypeImports: true }),
  ),
  {
    name: "node:http",
    allowImportNames: ["createServer"],
    allowTypeImports: true,
    message: `only createServer: ${useTheClient}`,
  },
];
const noUndici = {
  name: "undici",
  message: useTheClient,
};
const noProcess = {
  name: "node:process",
  message:
    "only src/cli/program.ts looks at the process; take what you need as an argument",
};
const noRequire = {
  name: "node:module",
  message: "only src/engine/native.ts loads the addon",
};

export default defineConfig(
  globalIgnores([
    "build/",
    "coverage/",
    "dist/",
    "dist.*/",
    "examples/*/{out,target,build,.venv}/",
    "examples/database/gen/",
    "native/",
    "src/gen/",
  ]),
  {
    extends: [eslint.configs.recommended, tseslint.configs.strictTypeChecked],
    linterOptions: { reportUnusedDisableDirectives: "error" },
    languageOptions: {
      parserOptions: {
        projectService: true,
        tsconfigRootDir: import.meta.dirname,
      },
    },
    rules: {
      "@typescript-eslint/consistent-type-imports": "error",
      "@typescript-eslint/no-confusing-void-expression": [
        "error",
        { ignoreArrowShorthand: true, ignoreVoidReturningFunctions: true },
      ],
      // A signature states its types, also for a parameter with a default value.
      "@typescript-eslint/no-unnecessary-type-annotations": "off",
      "@typescript-eslint/restrict-template-expressions": [
        "error",
        { allowNumber: true },
      ],
      "@typescript-eslint/switch-exhaustiveness-check": "error",
      eqeqeq: "error",
      "no-restricted-syntax": [
        "error",
        noCrashSignals,
        noDefaultExport,
        noLiteralSpread,
      ],
    },
  },
  {
    // The type checker does not see them either: types there cost more time than they find faults.
    files: ["test/**"],
    extends: [tseslint.configs.disableTypeChecked],
    languageOptions: { parserOptions: { projectService: false } },
    rules: {
      "no-restricted-syntax": [
        "error",
        noCrashSignals,
        noDefaultExport,
        noElapsedTimeBound,
        noLiteralSpread,
        noTestRetry,
      ],
    },
  },
  {
    files: ["src/**"],
    rules: {
      "no-console": "error",
      "no-restricted-globals": [
        "error",
        ...["fetch", "WebSocket", "EventSource", "XMLHttpRequest"].map(
          (name) => ({ name, message: useTheClient }),
        ),
      ],
    },
  },
  {
    files: ["src/**"],
    ignores: ["src/{main,cli/program}.ts"],
    rules: {
      "no-restricted-properties": [
        "error",
        {
          object: "process",
          property: "env",
          message:
            "only src/cli/program.ts reads the environment; take a Config",
        },
        {
          object: "Date",
          property: "now",
          message: "take a Clock (src/common/ports.ts) as an argument",
        },
      ],
      "no-restricted-syntax": [
        "error",
        noCrashSignals,
        noDefaultExport,
        noLiteralSpread,
        noWallClock,
        noWarningPrefix,
      ],
      "@typescript-eslint/no-restricted-imports": [
        "error",
        { paths: [...noHttpClients, noUndici, noProcess, noRequire] },
      ],
    },
  },
  {
    // The server has one thread, which a super-linear pattern lets one caller block. Disable a rule
    // only beside a length limit, and name that limit in the comment.
    files: ["src/**"],
    ignores: ["src/cli/**"],
    plugins: { regexp },
    rules: {
      "regexp/no-super-linear-backtracking": ["error", { report: "potential" }],
      "regexp/no-super-linear-move": ["error", { report: "potential" }],
    },
  },
  {
    files: ["src/loader/**", "src/egress/**"],
    rules: {
      "@typescript-eslint/no-restricted-imports": [
        "error",
        { paths: [...noHttpClients, noProcess, noRequire] },
      ],
    },
  },
  {
    // Only the operator names peers. They use a pre-shared key, and never a proxy or a redirect.
    files: ["src/function/peers/{client,server}.ts"],
    rules: {
      "@typescript-eslint/no-restricted-imports": [
        "error",
        { paths: [noUndici, noProcess, noRequire] },
      ],
    },
  },
  {
    files: ["src/engine/native.ts"],
    rules: {
      "@typescript-eslint/no-restricted-imports": [
        "error",
        { paths: [...noHttpClients, noUndici, noProcess] },
      ],
    },
  },
  {
    // Setup runs before anything is installed, in plain JavaScript typed by JSDoc.
    files: ["scripts/**/*.mjs"],
    languageOptions: {
      globals: {
        console: "readonly",
        process: "readonly",
        performance: "readonly",
        setInterval: "readonly",
        clearInterval: "readonly",
      },
    },
    rules: {
      // The linter does not see casts in JSDoc.
      "@typescript-eslint/no-unsafe-assignment": "off",
      "@typescript-eslint/no-unsafe-return": "off",
    },
  },
  {
    // Guests of tests, and what makes components of them.
    files: ["test/guests/**/*.{js,mjs}"],
    languageOptions: {
      globals: {
        fetch: "readonly",
        process: "readonly",
        TextDecoder: "readonly",
        TextEncoder: "readonly",
        URL: "readonly",
      },
    },
  },
  {
    // Their dependencies are not installed here. The template's own `npm run check` checks types and globals.
    files: [
      "examples/{cookbook,database,typescript}/**",
      "sdk/typescript/**",
      "bench/guests/typescript-*/**",
    ],
    extends: [tseslint.configs.disableTypeChecked],
    languageOptions: { parserOptions: { projectService: false } },
    rules: { "no-undef": "off" },
  },
  {
    // Some built-in modules of Node.js have a default export.
    files: ["sdk/typescript/guest/node/*.js"],
    rules: {
      "no-restricted-syntax": ["error", noCrashSignals, noLiteralSpread],
    },
  },
  {
    // Tools want their configuration as a default export.
    files: ["**/*.config.ts", "*.config.js", ".dependency-cruiser.mjs"],
    languageOptions: { globals: { process: "readonly" } },
    rules: { "no-restricted-syntax": ["error", noCrashSignals, noTestRetry] },
  },
);
