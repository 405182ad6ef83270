import * as sdk from "@crossplane-org/function-sdk-typescript";

import { readyIfObserved } from "./helpers.ts";

export const compose: sdk.ComposeFunction = (request, response) => {
  const settings = {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: "shop-settings" },
    data: { THEME: "dark" },
  };
  const ready = readyIfObserved(request, "settings");
  response.desired.resources["settings"] = sdk.fromObject(settings, {}, ready);
  return response;
};
