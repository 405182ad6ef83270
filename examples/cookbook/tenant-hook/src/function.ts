import * as sdk from "@crossplane-org/function-sdk-typescript";

import { generatedName, getNamespace, readyIfObserved } from "./helpers.ts";

export const compose: sdk.ComposeFunction = async (request, response) => {
  const metadata = { namespace: getNamespace(request) };
  const data = { BUCKET: await generatedName(request, "bucket") };
  const settings = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
  const { resources } = response.desired;
  const ready = readyIfObserved(request, "hook-settings");
  resources["hook-settings"] = sdk.fromObject(settings, {}, ready);
  return response;
};
