import {
  status,
  type handleServerStreamingCall,
  type handleUnaryCall,
  type Server,
} from "@grpc/grpc-js";
import { HealthImplementation } from "grpc-health-check";

/** Controls the status that gRPC health checks return. */
export interface Health {
  /** Sets the status of every service. */
  set(state: HealthState): void;
}

export type HealthState = "NOT_SERVING" | "SERVING";

interface HealthCheckRequest {
  readonly service: string;
}

interface HealthCheckResponse {
  readonly status: HealthState | "SERVICE_UNKNOWN";
}

/**
 * Adds the gRPC health service, initially NOT_SERVING. Only requests for `services` or the whole
 * server reach the library, because it would retain every other watched name forever.
 */
export function addHealth(
  server: Pick<Server, "addService">,
  services: readonly string[],
): Health {
  const names = new Set(["", ...services]);
  const health = new HealthImplementation();
  const set = (state: HealthState): void => {
    for (const name of names) health.setStatus(name, state);
  };
  set("NOT_SERVING");
  health.addToServer({
    addService(service, implementation) {
      const known = implementation as typeof implementation & {
        check: handleUnaryCall<HealthCheckRequest, HealthCheckResponse>;
        watch: handleServerStreamingCall<
          HealthCheckRequest,
          HealthCheckResponse
        >;
      };
      const check: typeof known.check = (call, callback) => {
        if (names.has(call.request.service)) known.check(call, callback);
        else callback({ code: status.NOT_FOUND, details: "no such service" });
      };
      const watch: typeof known.watch = (call) => {
        if (names.has(call.request.service)) known.watch(call);
        else call.write({ status: "SERVICE_UNKNOWN" });
      };
      server.addService(service, { ...implementation, check, watch });
    },
  });
  return { set };
}
