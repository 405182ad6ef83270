/** Validates the XR with zod, renders Helm values with Handlebars, and parses them with yaml. */
import * as sdk from "@crossplane-org/function-sdk-typescript";
import Handlebars from "handlebars";
import YAML from "yaml";
import { z } from "zod";

const Spec = z.object({
  size: z.enum(["small", "large"]),
  replicas: z.number().int().min(1),
  ha: z.boolean().default(false),
  cidrs: z.array(z.cidrv4()),
});
const values = Handlebars.compile(`fullnameOverride: {{name}}-cache
architecture: {{#if ha}}replication{{else}}standalone{{/if}}
auth:
  existingSecret: {{name}}-cache
primary:
  preset: {{size}}
  persistence:
    size: 8Gi
{{#if ha}}
replica:
  count: {{replicas}}
{{/if}}
ingress:
{{#each cidrs}}
  - from:
      - ipBlock:
          cidr: {{this}}
{{/each}}
`);

export const compose: sdk.ComposeFunction = (request, response) => {
  const xr = request.observed?.composite?.resource ?? {};
  const forProvider = {
    values: YAML.parse(
      values({ name: xr.metadata.name, ...Spec.parse(xr.spec) }),
    ),
  };
  response.desired.resources.cache = sdk.fromObject({
    apiVersion: "helm.m.crossplane.io/v1beta1",
    kind: "Release",
    spec: { forProvider },
  });
  return response;
};
