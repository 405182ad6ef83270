/** A function for the template that puts an API's response into a ConfigMap. */
import {
  type ComposeFunction,
  fromObject,
} from "@crossplane-org/function-sdk-typescript";

import { getConfig, getNamespace } from "./helpers.ts";

export const compose: ComposeFunction = async (request, response) => {
  const fetched = await fetch(getConfig(request).string("url", ""));
  response.desired.resources["fetched"] = fromObject({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { namespace: getNamespace(request) },
    data: { body: await fetched.text() },
  });
  return response;
};
