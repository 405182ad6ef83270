import * as sdk from "@crossplane-org/function-sdk-typescript";

import { Fields, readyIfObserved } from "./helpers.ts";

export const compose: sdk.ComposeFunction = (request, response) => {
  const context = new Fields(request.context ?? {});
  const environment = context.object("apiextensions.crossplane.io/environment");
  const data = { DOMAIN: environment.string("domain") };
  const settings = { apiVersion: "v1", kind: "ConfigMap", data };
  const { resources } = response.desired;
  const ready = readyIfObserved(request, "settings");
  resources["settings"] = sdk.fromObject(settings, {}, ready);
  return response;
};
