/** One Go function with the code of every migration recipe, because each build takes a minute. */
import { createServer } from "node:https";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";
import { parse, stringify } from "yaml";

import { codeBlock } from "../../support/code-blocks.js";
import { textOf } from "../../support/committed-files.js";
import { freePort } from "../../support/harness/free-port.js";
import {
  credentialGuide,
  expectReads,
  recipe,
  RECIPE_FILES,
  RECIPE_FLAGS,
  recipeComposition,
} from "../../support/migration-recipes.js";
import { startNativeFunction } from "../../support/native-function.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateAuthorities } from "../../support/harness/certificates.js";
import { createServers } from "../../loader/transport/servers.js";
import { project } from "../../support/harness/workspace.js";
import { CLI } from "../../support/harness/command.js";

const AWS_SDK = ["config@v1.34.7", "service/sts@v1.57.7"].map(
  (module) => `github.com/aws/aws-sdk-go-v2/${module}`,
);

const SOURCE = `package main

import (
	"context"
	"errors"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	function "github.com/crossplane/function-sdk-go"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/request"
	"github.com/crossplane/function-sdk-go/response"
	"google.golang.org/protobuf/types/known/durationpb"
)

type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer
}

func (*Function) RunFunction(ctx context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	rsp := response.To(req, response.DefaultTTL)
	xr, err := request.GetObservedCompositeResource(req)
	if err != nil {
		return nil, err
	}
	if xr.Resource.GetNamespace() == "offline" {
		return rsp, nil
	}
	${recipe("go", "rsp.Requirements")}
	${credentialGuide("go", "GetCredentials")}
	response.Normalf(rsp, "owner=%s classes=%d tokenLength=%d", namespace.GetLabels()["owner"], len(classes), len(token))

	settings, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return nil, err
	}
	identity, err := sts.NewFromConfig(settings).GetCallerIdentity(ctx, nil)
	if err != nil {
		return nil, err
	}
	response.Normalf(rsp, "account=%s", *identity.Account)
	return rsp, nil
}

func main() {
	log.Fatal(function.Serve(&Function{},
		function.WithMetricsServer(""),
		function.MTLSCertificates(os.Getenv("TLS_SERVER_CERTS_DIR")),
		// more options
	))
}
`;

/** Starts an STS endpoint that requires a signature with the Secret's key ID and the step's region. */
async function startSts() {
  const authorities = createCertificateAuthorities();
  const ca = authorities.authority("aws");
  const leaf = authorities.leaf({ authority: "aws", altNames: "IP:127.0.0.1" });
  const server = createServer(leaf, ({ headers }, response) => {
    const scope = /Credential=AKIDEXAMPLE\/\d+\/eu-west-1\/sts\//u;
    response.statusCode = scope.test(headers.authorization) ? 200 : 403;
    response.end(
      "<GetCallerIdentityResponse><GetCallerIdentityResult><Account>123456789012</Account></GetCallerIdentityResult></GetCallerIdentityResponse>",
    );
  });
  const servers = createServers();
  onTestFinished(() => servers.close());
  return { ca, port: await servers.add(server) };
}

/** The page's manifests and step, with the local endpoint in place of AWS. */
function settingsFor(port: number) {
  const requires = {
    ...parse(credentialGuide("yaml", "requires:")).requires,
    ...parse(recipe("yaml", "AWS_ACCESS_KEY_ID")).requires,
  };
  Object.assign(requires.egress.http[0], { host: "127.0.0.1", port });
  const env = [
    ...parse(recipe("yaml", "AWS_REGION")).env,
    { name: "AWS_ENDPOINT_URL", value: `https://127.0.0.1:${port}` },
  ];
  const composition = recipeComposition("recipes.wasm");
  const [step] = composition.spec.pipeline;
  step.input.env = env;
  step.credentials.push({
    name: "aws",
    source: "Secret",
    secretRef: { namespace: "crossplane-system", name: "aws" },
  });
  return { composition, env, manifest: { abi: 1, name: "recipes", requires } };
}

/** Makes the migration guide's edit for a server without `--insecure`, and starts that server. */
async function startEditedServer({ dir, run, write }, stepEnv) {
  const port = await freePort();
  const options = codeBlock("docs/migration.md", "go", "function.Insecure");
  write({
    "main.go": SOURCE.replace("// more options", options.replace("9443", port)),
  });
  await run("go build -o server .");
  const env = {
    ...Object.fromEntries(stepEnv.map(({ name, value }) => [name, value])),
    AWS_ACCESS_KEY_ID: "AKIDEXAMPLE",
    AWS_SECRET_ACCESS_KEY: "hunter2",
    AWS_CA_BUNDLE: join(dir, "ca.crt"),
  };
  return await startNativeFunction([join(dir, "server")], env, port);
}

describe.skipIf(missingTool("go"))("the migration recipes in Go", () => {
  it("read resources and a Secret, call AWS, and equal a server that has no --insecure flag", async () => {
    const { ca, port } = await startSts();
    const { composition, env, manifest } = settingsFor(port);
    const fn = project(
      {
        ...RECIPE_FILES,
        "go.mod": textOf("examples/go/go.mod"),
        "go.sum": textOf("examples/go/go.sum"),
        "main.go": SOURCE,
        "wasmfn.yaml": stringify(manifest),
        "composition.yaml": composition,
        "ca.crt": ca,
      },
      { NODE_EXTRA_CA_CERTS: "ca.crt" },
    );
    await fn.run(`go get ${AWS_SDK.join(" ")} && ${CLI} module build`);
    // Go's build cache is below XDG_CACHE_HOME too, so the builds must not get this variable.
    const run = (command, exitCode) =>
      fn.run(
        `XDG_CACHE_HOME=${SHARED_CACHE.XDG_CACHE_HOME} ${command}`,
        exitCode,
      );

    const server = await startEditedServer(fn, env);
    const report = await run(
      `${CLI} module compare ${server} out/recipes.wasm --xrs xr.yaml --composition composition.yaml --module-dir out --allow-egress ${RECIPE_FLAGS}`,
    );
    expect(report).toContain("1 of 1 the same");

    // The printed command saves a warm-up request, but not one that a server would discard.
    expect(report).toContain("an XR that succeeds without credentials");
    const [save] = /module run .* --save-request warmup\.json/u.exec(report);
    expect(await run(`${CLI} ${save}`, 1)).toContain("nothing was saved");
    const metadata = { name: "shop", namespace: "offline" };
    fn.write({ "offline.yaml": { ...RECIPE_FILES["xr.yaml"], metadata } });
    const offline = save
      .replace("xr.yaml", "offline.yaml")
      .replace("team-a", "offline");
    expect(await run(`${CLI} ${offline}`)).toContain("saved the request");

    // `render` reuses the compiled code of the comparison.
    expect(await expectReads(run)).toContain("account=123456789012");
  }, 900_000);
});
