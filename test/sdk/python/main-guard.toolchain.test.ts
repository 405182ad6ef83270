import { expect, it } from "vitest";

import { CLI, shell } from "../../support/harness/command.js";
import { project } from "../../support/harness/workspace.js";
import {
  missingPythonTools,
  skipBytecodePass,
} from "../../support/python-project.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";

const MAIN = `import argparse, os
from crossplane.function import resource, response, runtime

BACKUPS = None

class FunctionRunner:
    async def RunFunction(self, req, _):
        rsp = response.to(req)
        for name in filter(None, ["settings", BACKUPS]):
            resource.update(rsp.desired.resources[name], {"apiVersion": "v1", "kind": "ConfigMap"})
        return rsp

if __name__ == "__main__":
    BACKUPS = os.getenv("BACKUPS", "daily")
    parser = argparse.ArgumentParser()
    parser.add_argument("--insecure", action="store_true")
    parser.add_argument("--address")
    runtime.serve(FunctionRunner(), parser.parse_args().address, creds=None, insecure=True)
`;

it.skipIf(missingPythonTools())(
  "a module with the printed remedy for a main guard composes what its server does",
  async () => {
    const { dir, run } = project({
      "shop/requirements.txt": "crossplane-function-sdk-python\n",
      "shop/main.py": MAIN,
      "xr.yaml":
        "apiVersion: example.org/v1\nkind: Shop\nmetadata: {name: a, namespace: b}\n",
    });
    const inShop = (command: string) => run(`cd shop && ${command}`);
    async function resourcesOf(target: string) {
      const { code, output } = await shell(
        `${CLI} module run ${target} --xr ../xr.yaml --output json >../result.json`,
        `${dir}/shop`,
        SHARED_CACHE,
      );
      expect(code, output).toBe(0);
      return JSON.parse(await run("cat result.json")).resources;
    }

    const stop = await inShop(`${CLI} module init . 2>&1 | tee ../stop.txt`);
    await inShop(
      `sed '1,/Save this as/d; /^module init:/d' ../stop.txt >module.py && ${CLI} module init .`,
    );
    await skipBytecodePass(`${dir}/shop`, ".venv-module");
    await inShop("./build");

    const resources = await resourcesOf("out/shop.wasm");
    expect(stop).toContain("main.py:14");
    expect(Object.keys(resources).toSorted()).toEqual(["daily", "settings"]);
    expect(resources).toEqual(
      await resourcesOf("--native '.venv-module/bin/python main.py'"),
    );
  },
  900_000,
);
