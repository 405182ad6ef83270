import { Client, credentials } from "@grpc/grpc-js";

const METHOD = "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction";

/** One connection to a function, without TLS. Messages are raw bytes. */
export interface FunctionClient {
  /** @param signal cancels the call */
  call(request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array>;
  close(): void;
}

export function connectFunction(address: string): FunctionClient {
  const client = new Client(address, credentials.createInsecure(), {
    "grpc.max_receive_message_length": -1,
    "grpc.use_local_subchannel_pool": 1,
  });
  return {
    call: (request, signal) =>
      new Promise((resolve, reject) => {
        const cancel = (): void => call.cancel();
        const call = client.makeUnaryRequest(
          METHOD,
          (bytes: Uint8Array) => Buffer.from(bytes),
          (bytes) => bytes,
          request,
          (error, response) => {
            signal?.removeEventListener("abort", cancel);
            if (error === null) resolve(response ?? new Uint8Array());
            else reject(error);
          },
        );
        signal?.addEventListener("abort", cancel);
      }),
    close: () => client.close(),
  };
}
