import { Client, credentials } from "@grpc/grpc-js";

const METHOD = "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction";

/** One connection to a function, without TLS. Messages are raw bytes. */
export interface FunctionClient {
  call(request: Uint8Array): Promise<Uint8Array>;
  close(): void;
}

export function connectFunction(address: string): FunctionClient {
  const client = new Client(address, credentials.createInsecure(), {
    "grpc.max_receive_message_length": -1,
  });
  return {
    call: (request) =>
      new Promise((resolve, reject) => {
        client.makeUnaryRequest(
          METHOD,
          (bytes: Uint8Array) => Buffer.from(bytes),
          (bytes) => bytes,
          request,
          (error, response) => {
            if (error === null) resolve(response ?? new Uint8Array());
            else reject(error);
          },
        );
      }),
    close: () => client.close(),
  };
}
