/** Composes a Database: a PostgreSQL instance on Amazon RDS, its network access and a connection Secret. */
import {
  type ComposeFunction,
  fromObject,
  Ready,
  type RunFunctionRequest,
  setDesiredCompositeStatus,
} from "@crossplane-org/function-sdk-typescript";

import { connectionSecret } from "./connection.ts";
import {
  getDatabase,
  getObserved,
  readiness,
  readyIfObserved,
} from "./helpers.ts";
import type { Database, Instance, Secret } from "./models.ts";
import { resourcesOf } from "./resources.ts";

export const compose: ComposeFunction = (request, response) => {
  const { desired } = response;

  // Return every resource on every call, ready or not. Crossplane deletes a resource that is omitted.
  const resources = resourcesOf(getDatabase(request));
  for (const [name, resource] of Object.entries(resources)) {
    const ready = readiness(request, name);
    desired.resources[name] = fromObject({ ...resource }, {}, ready);
  }

  const secret = connectionSecret(request);
  if (secret === undefined) {
    // Crossplane waits only for desired resources, so it does not know that the Secret is still to come.
    desired.composite ??= fromObject({});
    desired.composite.ready = Ready.READY_FALSE;
  } else {
    const ready = readyIfObserved(request, "connection");
    desired.resources["connection"] = fromObject({ ...secret }, {}, ready);
  }

  const status = statusOf(request);
  if (Object.keys(status).length > 0) {
    setDesiredCompositeStatus({ rsp: response, status });
  }
  return response;
};

type Status = NonNullable<Database["status"]>;

/** Each field appears once its value is observed. */
function statusOf(request: RunFunctionRequest): Status {
  const rds = getObserved<Instance>(request, "instance")?.status?.atProvider;
  const secret = getObserved<Secret>(request, "connection");
  const status: Status = {};
  if (rds?.address) status.host = rds.address;
  if (rds?.engineVersionActual) status.version = rds.engineVersionActual;
  if (secret?.metadata?.name) status.secretName = secret.metadata.name;
  return status;
}
