import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

import * as sdk from "@crossplane-org/function-sdk-typescript";
import { ApiObject, App, Chart } from "cdk8s";
import Handlebars from "handlebars";
import { pino } from "pino";
import { z } from "zod";

import { readParameter } from "./parameters.js";
import { probes } from "./probes.js";

const Composite = z.object({
  metadata: z.object({ name: z.string() }),
  spec: z.object({
    client: z.string().default("default"),
    password: z.string().optional(),
    ports: z.array(z.number().int()).default([80, 443]),
  }),
});
const log = pino({ redact: ["spec.password"] });
const template = Handlebars.compile(
  readFileSync(new URL("../templates/app.conf.hbs", import.meta.url), "utf8"),
);

export const compose: sdk.ComposeFunction = async (request, response) => {
  const { metadata, spec } = Composite.parse(
    request.observed?.composite?.resource,
  );
  log.info({ spec }, "composing");
  const lookup = probes[spec.client]?.() ?? readParameter(spec.client, "vpc");
  const vpc = await lookup.catch(String);
  const config = template({ name: metadata.name, vpc, ports: spec.ports });
  const checksum = createHash("sha256").update(config).digest("hex");

  const chart = new Chart(new App(), metadata.name);
  new ApiObject(chart, "config", {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { annotations: { checksum } },
    data: { config },
  });
  for (const object of chart.toJson())
    response.desired.resources[object.metadata.name] = sdk.fromObject(object);
  return response;
};
