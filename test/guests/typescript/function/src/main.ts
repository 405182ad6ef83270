import {
  FunctionRunner,
  newGrpcServer,
} from "@crossplane-org/function-sdk-typescript";
import { ServerCredentials } from "@grpc/grpc-js";
import { pino } from "pino";

import { Function } from "./function.js";
import { readTier } from "./probes.js";

const logger = pino({
  level: process.env.LOG_LEVEL ?? "silent",
  name: readTier(),
});
const server = newGrpcServer(
  new FunctionRunner(new Function(), logger),
  logger,
);
const [address = "127.0.0.1:0"] = process.argv.slice(2);
server.bindAsync(address, ServerCredentials.createInsecure(), (_, port) =>
  console.log(port),
);
