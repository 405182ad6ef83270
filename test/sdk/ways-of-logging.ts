/**
 * The usual ways to log a request in each language. `edit` adds them to a template's function, before
 * its own log line, and the XR's name selects one.
 */

const pick = (ways, branch) =>
  ways.map((way, at) => branch(`way-${at}`, way)).join("");

const GO_VALUES = ["req", "credentials", "observed"];

export const LANGUAGES = {
  go: {
    abi: 1,
    file: "fn.go",
    ways: [
      ...GO_VALUES.flatMap((value) => [
        `fmt.Printf("%v\\n", ${value})`,
        `fmt.Printf("%+v\\n", ${value})`,
        `f.log.Info("got", "value", ${value})`,
        `slog.Info("got", "value", ${value})`,
        `log.Println(${value})`,
        `show(json.Marshal(${value}))`,
        `show(yaml.Marshal(${value}))`,
        `panic(fmt.Sprint(${value}))`,
      ]),
      'fmt.Printf("%#v\\n", credentials)',
      'fmt.Printf("%s %q\\n", credentials, credentials)',
      "show(yamlv3.Marshal(credentials))",
      "fmt.Println(protojson.Format(req))",
    ],
    edit: (source, ways) =>
      source
        .replace(
          '"maps"',
          `"maps"; "fmt"; "log"; "log/slog"; "sigs.k8s.io/yaml"; yamlv3 "gopkg.in/yaml.v3"
          "google.golang.org/protobuf/encoding/protojson"`,
        )
        .replace(
          'f.log.Info("greeted"',
          (line) => `credentials, _ := request.GetCredentials(req, "api")
          observed, _ := request.GetObservedComposedResources(req)
          show := func(text []byte, _ error) { fmt.Println(string(text)) }
          ${pick(ways, (name, way) => `if name == "${name}" { ${way} }\n`)}${line}`,
        ),
  },
  python: {
    abi: 2,
    file: "function/fn.py",
    ways: ["req", "details"]
      .flatMap((value) => [
        `print(${value})`,
        `print(repr(${value}))`,
        `pprint.pprint(${value})`,
        `self.log.info("got", value=${value})`,
        `standard.warning("got %s", ${value})`,
        `raise ValueError(${value})`,
      ])
      .concat(
        "print(json_format.MessageToJson(req))",
        "print(json.dumps(json_format.MessageToDict(req)))",
        "print(json.dumps(details, default=str))",
        "print(yaml.dump(json_format.MessageToDict(req)))",
        "print(yaml.dump(details))",
      ),
    edit: (source, ways) =>
      source
        .replace(
          "import hashlib",
          "import hashlib, json, pprint, yaml, logging as standard\nfrom google.protobuf import json_format",
        )
        .replace(
          'self.log.info("greeted"',
          (line) =>
            `details = dict(req.observed.resources["db"].connection_details)\n        ${pick(ways, (name, way) => `if name == "${name}": ${way}\n        `)}${line}`,
        ),
  },
  rust: {
    abi: 1,
    file: "src/lib.rs",
    ways: [
      'println!("{request:?}")',
      'println!("{:#?}", request.credentials)',
      "dbg!(request.observed.as_ref().map(|state| &state.resources))",
      'wasmfn::info("got", json!({ "request": format!("{request:?}") }))',
      'wasmfn::info("got", json!({ "details": request.observed.as_ref().unwrap().resources["db"].connection_details }))',
      'panic!("{request:?}")',
    ],
    edit: (source, ways) =>
      source.replace(
        'wasmfn::info("greeted"',
        (line) =>
          pick(ways, (name, way) => `if name == "${name}" { ${way}; }\n`) +
          line,
      ),
  },
  typescript: {
    abi: 2,
    file: "src/function.ts",
    ways: [
      "console.log(request)",
      "console.error(request.credentials)",
      "console.log(JSON.stringify(request))",
      "console.log(JSON.stringify(request.credentials, null, 2))",
      "console.log(JSON.stringify(new Uint8Array(details.password)))",
      "console.log(new Uint8Array(details.key))",
      'logger?.info({ request }, "got")',
      'logger?.info("got %j", request)',
      'logger?.info({ text: JSON.stringify(details, null, 2) }, "got")',
      "console.log(inspect(request, { depth: null }))",
      "console.log(stringify(request))",
      "console.log(`${details.password} ${Array.from(details.key)}`)",
      "throw new Error(JSON.stringify(request))",
    ],
    edit: (source, ways) =>
      `import { inspect } from "node:util";
      import { stringify } from "./yaml/index.js";
      ${source}`.replace(
        "logger?.info({ composite",
        (
          line,
        ) => `const details = request.observed.resources.db.connectionDetails;
        ${pick(ways, (name, way) => `if (name === "${name}") ${way};\n`)}${line}`,
      ),
  },
};
