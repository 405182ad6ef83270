/** Makes a native server print the stack of the function's exceptions. The SDK logs only their message. */
import { FunctionRunner } from "@crossplane-org/function-sdk-typescript";

const { RunFunction } = FunctionRunner.prototype;

/** @param {Parameters<typeof RunFunction>} args */
FunctionRunner.prototype.RunFunction = function (...args) {
  /** @type {import("@crossplane-org/function-sdk-typescript").FunctionHandler} */
  const handler = Reflect.get(this, "handler");
  /** @type {typeof handler.RunFunction} */
  const observed = (request, logger) => {
    try {
      const response = handler.RunFunction(request, logger);
      // Awaiting it here would delay the response, which would then include more of any background work.
      if (response instanceof Promise) response.catch(console.error);
      return response;
    } catch (error) {
      console.error(error);
      throw error;
    }
  };
  const runner = Object.create(this, {
    handler: { value: { RunFunction: observed } },
  });
  return RunFunction.apply(runner, args);
};
