/** Library calls that an XR can select in place of an AWS client. */
import { sdkStreamMixin } from "@smithy/core/serde";
import pRetry from "p-retry";

/** The S3 client creates an object's `Body` with the same call. */
const body = () => sdkStreamMixin(new Response("hello").body);

export const probes: Record<string, () => Promise<unknown>> = {
  async iterateBody() {
    let text = "";
    for await (const chunk of body()) text += chunk;
    return text;
  },
  transformBody: () => body().transformToString(),
  listenToBody: () => new Promise((resolve) => body().on("data", resolve)),
  retryFetch: () =>
    pRetry(
      async (attempt) => {
        if (attempt === 1)
          await fetch(`${process.env.AWS_ENDPOINT_URL}/reset`, {
            method: "POST",
          });
        return `attempt ${attempt}`;
      },
      { minTimeout: 0 },
    ),
};
