import {
  status,
  type ServerInterceptingCall,
  type ServerInterceptor,
  type ServiceDefinition,
} from "@grpc/grpc-js";
import type { Registry } from "prom-client";

import { metricFactories } from "./metric-factories.js";

/** gRPC server metrics, compatible with go-grpc-prometheus, which Go functions use. */
export interface GrpcMetrics {
  /** Creates the series for the service's methods. Calls to other methods are not counted. */
  addService(service: ServiceDefinition): void;
  /**
   * Counts calls. It must be the first interceptor, so that it sees each status after all others
   * have rewritten it.
   */
  readonly countCalls: ServerInterceptor;
}

/** Go's names for the status codes, indexed by code. */
const codeNames = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
];

const methodLabels = ["grpc_type", "grpc_service", "grpc_method"] as const;

interface MethodCounters {
  readonly started: () => void;
  readonly received: () => void;
  readonly sent: () => void;
  readonly handled: (code: number) => void;
}

/** Registers the gRPC metrics. They have no series until a service is added. */
export function addGrpcMetrics(registry: Registry): GrpcMetrics {
  const make = metricFactories(registry);
  const started = make.counter({
    name: "grpc_server_started_total",
    help: "RPCs started.",
    labels: methodLabels,
  });
  const handled = make.counter({
    name: "grpc_server_handled_total",
    help: "RPCs completed, by status code.",
    labels: [...methodLabels, "grpc_code"],
  });
  const received = make.counter({
    name: "grpc_server_msg_received_total",
    help: "Messages received.",
    labels: methodLabels,
  });
  const sent = make.counter({
    name: "grpc_server_msg_sent_total",
    help: "Messages sent.",
    labels: methodLabels,
  });
  const methods = new Map<string, MethodCounters>();

  return {
    addService(service) {
      for (const method of Object.values(service)) {
        const [, grpc_service = "", grpc_method = ""] = method.path.split("/");
        const grpc_type = typeOf(method);
        const labels = { grpc_type, grpc_service, grpc_method };
        const byCode = codeNames.map((grpc_code) =>
          handled({ ...labels, grpc_code }),
        );
        methods.set(method.path, {
          started: started(labels),
          received: received(labels),
          sent: sent(labels),
          handled: (code) => (byCode[code] ?? byCode[status.UNKNOWN])?.(),
        });
      }
    },
    countCalls({ path }, call) {
      const counters = methods.get(path);
      if (counters !== undefined) countCall(call, counters);
      // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- see rewriteStatuses
      return call as ServerInterceptingCall;
    },
  };
}

type Call = Parameters<ServerInterceptor>[1];

/**
 * Counts a call's messages and status. Patches the call in place, because interceptor responders do
 * not see statuses that grpc-js generates itself. Uses `Function.prototype.call`, because `bind`
 * would take four times as long as the rest of this function.
 */
function countCall(call: Call, counters: MethodCounters): void {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- called with the original receiver
  const { start, sendMessage, sendStatus } = call;
  let hasEnded = false;
  const end = (code: number) => {
    if (hasEnded) return;
    hasEnded = true;
    counters.handled(code);
  };
  counters.started();
  call.start = (listener) => {
    // eslint-disable-next-line @typescript-eslint/unbound-method -- as above
    const { onReceiveMessage, onCancel } = listener;
    listener.onReceiveMessage = (message) => {
      counters.received();
      onReceiveMessage.call(listener, message);
    };
    // grpc-js calls onCancel after every call. If a status was already counted, this does nothing.
    listener.onCancel = () => {
      end(status.CANCELLED);
      onCancel.call(listener);
    };
    start.call(call, listener);
  };
  call.sendMessage = (message, callback) => {
    counters.sent();
    sendMessage.call(call, message, callback);
  };
  call.sendStatus = (sent) => {
    end(sent.code);
    sendStatus.call(call, sent);
  };
}

function typeOf(method: ServiceDefinition[string]): string {
  if (method.requestStream)
    return method.responseStream ? "bidi_stream" : "client_stream";
  return method.responseStream ? "server_stream" : "unary";
}
