import * as sdk from "@crossplane-org/function-sdk-typescript";

import { evaluate } from "./evaluate.js";

export const compose: sdk.ComposeFunction = async (request, response) => {
  const results = await evaluate(sdk.getInput(request).expressions);
  sdk.normal(response, JSON.stringify(results));
  return response;
};
