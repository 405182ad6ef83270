import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { root } from "../support/committed-files.js";
import { project } from "../support/harness/workspace.js";
import { missingTool } from "../support/tools.js";

const example = (file: string) =>
  readFileSync(`${root}/examples/${file}`, "utf8");

/** Crossplane's generator needs a provider's package, so these have only the fields that the example uses. */
const MODELS = {
  "models/go.mod": "module dev.crossplane.io/models\n",
  "models/org/example/platform/v1alpha1/storage.go": `package v1alpha1
    type Storage struct { Metadata *struct{ Name *string }; Spec *struct{ Region *string } }`,
  "models/io/upbound/m/aws/s3/v1beta1/bucket.go": `package v1beta1
    const BucketAPIVersionS3AwsMUpboundIoV1Beta1, BucketKindBucket = "s3.aws.m.upbound.io/v1beta1", "Bucket"
    type Bucket struct { APIVersion, Kind *string; Spec *BucketSpec }
    type BucketSpec struct { ForProvider *BucketSpecForProvider }
    type BucketSpecForProvider struct { Region *string; Tags *map[string]string }`,
};
const MAIN = `package main
  import ("context"; "fmt"; "os"; "google.golang.org/protobuf/encoding/protojson"; fnv1 "github.com/crossplane/function-sdk-go/proto/v1")
  func main() {
    req := &fnv1.RunFunctionRequest{}
    if err := protojson.Unmarshal([]byte(os.Args[1]), req); err != nil { panic(err) }
    rsp, err := (&Function{}).RunFunction(context.Background(), req)
    if err != nil { panic(err) }
    fmt.Println(protojson.Format(rsp))
  }`;

describe.skipIf(missingTool("go"))("docs/crossplane-projects", () => {
  it("has a function that composes a bucket for its XR, with the template's SDK", async () => {
    const xr = parse(example("crossplane-project/xr.yaml"));
    const { run } = project({
      ...MODELS,
      "go.mod": `${example("go/go.mod")}
        require dev.crossplane.io/models v0.0.0
        replace dev.crossplane.io/models => ./models\n`,
      "go.sum": example("go/go.sum"),
      "fn.go": example("crossplane-project/fn.go"),
      "main.go": MAIN,
      "request.json": { observed: { composite: { resource: xr } } },
    });

    await run('go run . "$(cat request.json)" >response.json');

    const { desired } = JSON.parse(await run("cat response.json"));
    expect(desired.resources.bucket.resource.Spec.ForProvider).toEqual({
      Region: xr.spec.region,
      Tags: { storage: xr.metadata.name },
    });
  });
});
