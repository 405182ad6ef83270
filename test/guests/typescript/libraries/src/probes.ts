/** Library calls that an XR can select in place of an AWS client. */
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";

import { fromEnv } from "@aws-sdk/credential-providers";
import { Signer } from "@aws-sdk/rds-signer";
import { sdkStreamMixin } from "@smithy/core/serde";
import { addDays, formatISO } from "date-fns";
import dayjs from "dayjs";
import utc from "dayjs/plugin/utc.js";
import ejs from "ejs";
import { Eta } from "eta";
import { Liquid } from "liquidjs";
import nunjucks from "nunjucks";
import pRetry from "p-retry";

const GREETING = fileURLToPath(
  new URL("../templates/greeting.ejs", import.meta.url),
);
const DATABASE = { hostname: "db.example", port: 5432, username: "app" };
const data = { name: "shop" };

dayjs.extend(utc);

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
  async detectBody() {
    const stream = body();
    const isNodeStream = "on" in stream || typeof stream.pipe === "function";
    return isNodeStream ? "a Node.js stream" : new Response(stream).text();
  },
  mistakeForBody: async () => (body(), data.on("data")),
  signer: () =>
    new Signer({
      ...DATABASE,
      region: "eu-west-1",
      credentials: fromEnv(),
    }).getAuthToken(),
  signerWithoutOptions: () => new Signer(DATABASE).getAuthToken(),
  dateFns: async () => formatISO(addDays(new Date(0), 31)),
  dayjs: async () => dayjs.utc(0).add(1, "month").format(),
  ejsText: async () => ejs.render(readFileSync(GREETING, "utf8"), { it: data }),
  ejsFile: async () => ejs.renderFile(GREETING, { it: data }),
  ejsInclude: async () =>
    ejs.render(
      '<%- include("greeting") %>',
      { it: data },
      { filename: GREETING },
    ),
  etaFile: async () =>
    new Eta({ views: dirname(GREETING) }).render("greeting.ejs", data),
  liquidText: async () =>
    new Liquid().parseAndRender("hello, {{ name }}", data),
  liquidFile: async () => new Liquid().renderFile(GREETING),
  nunjucksText: async () => nunjucks.renderString("hello, {{ name }}", data),
  nunjucksFile: async () => nunjucks.render(GREETING),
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
