/** The Secret with which applications connect to the database. */
import type { RunFunctionRequest } from "@crossplane-org/function-sdk-typescript";

import { getDatabase, getObserved } from "./helpers.ts";
import type { Secret } from "./models.ts";
import { DATABASE_NAME } from "./resources.ts";

/** With this type, previews and recordings keep public values, such as the host or a database's name. */
const SECRET_TYPE = "connection.crossplane.io/v1alpha1";

/**
 * Returns undefined until the provider has published the connection details, so that no pod starts with
 * an empty Secret. If the details go missing later, the Secret keeps its data.
 */
export function connectionSecret(
  request: RunFunctionRequest,
): Secret | undefined {
  const existing = getObserved<Secret>(request, "connection");
  const data = connectionData(request);
  if (data === undefined && existing === undefined) return undefined;
  return {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: `${getDatabase(request).metadata.name}-connection` },
    // A Secret's type is immutable, so an existing Secret keeps its own.
    type: existing === undefined ? SECRET_TYPE : (existing.type ?? "Opaque"),
    data: data ?? existing?.data ?? {},
  };
}

/** The Secret's base64 values, or undefined if a connection detail of the instance is missing. */
function connectionData(
  request: RunFunctionRequest,
): Record<string, string> | undefined {
  const details = request.observed?.resources["instance"]?.connectionDetails;
  const host = details?.["host"]?.toString();
  const port = details?.["port"]?.toString();
  const username = details?.["username"]?.toString();
  const password = details?.["password"]?.toString();
  if (!host || !port || !username || !password) return undefined;

  const login = `${encodeURIComponent(username)}:${encodeURIComponent(password)}`;
  const url = `postgresql://${login}@${host}:${port}/${DATABASE_NAME}?sslmode=require`;
  const values = Object.entries({ host, port, username, password, url });
  return Object.fromEntries(
    values.map(([key, value]) => [key, Buffer.from(value).toString("base64")]),
  );
}
