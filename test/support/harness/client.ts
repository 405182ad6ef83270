import {
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  credentials,
} from "@grpc/grpc-js";

export const RUN_FUNCTION =
  "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction";

export interface CallOptions {
  readonly path?: string;
  /** Relative to the start of the call. By default, there is none. */
  readonly deadlineMs?: number;
  /** Cancels the call. */
  readonly signal?: AbortSignal | undefined;
}

/** One connection to a function. Messages are raw bytes. */
export interface FunctionClient {
  /** For the methods of other services. */
  readonly grpc: Client;
  call(request: Uint8Array, options?: CallOptions): Promise<Buffer>;
  close(): void;
}

export function connectFunction(
  address: string,
  security: ChannelCredentials = credentials.createInsecure(),
  options: ChannelOptions = {},
): FunctionClient {
  const grpc = new Client(address, security, {
    "grpc.max_receive_message_length": -1,
    // An earlier server may have had the same port.
    "grpc.use_local_subchannel_pool": 1,
    ...options,
  });
  return {
    grpc,
    call: (request, call) => callFunction(grpc, request, call),
    close: () => grpc.close(),
  };
}

export function callFunction(
  client: Client,
  request: Uint8Array,
  { path = RUN_FUNCTION, deadlineMs = Infinity, signal }: CallOptions = {},
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const cancel = (): void => call.cancel();
    const call = client.makeUnaryRequest(
      path,
      (bytes: Uint8Array) => Buffer.from(bytes),
      (bytes) => bytes,
      request,
      { deadline: Date.now() + deadlineMs },
      (error, response) => {
        signal?.removeEventListener("abort", cancel);
        if (error === null) resolve(response ?? Buffer.alloc(0));
        else reject(error);
      },
    );
    signal?.addEventListener("abort", cancel);
  });
}
