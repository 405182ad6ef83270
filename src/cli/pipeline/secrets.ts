/** Step credentials and connection details, from Secrets in files. */
import { create } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import {
  type Credentials,
  CredentialsSchema,
} from "../../gen/run_function_pb.js";
import { isSecret } from "../crossplane/connection-secret.js";
import { FileError } from "../files/error.js";
import { member, optionalText, texts } from "../files/objects/fields.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import type { Step, StepCredential } from "./composition.js";

/** The decoded data of a Secret. */
export type SecretData = Readonly<Record<string, Uint8Array>>;

/** @throws FileError file-invalid if an object is not a Secret */
export function requireSecrets(
  objects: readonly KubernetesObject[],
): readonly KubernetesObject[] {
  const other = objects.find((object) => !isSecret(object));
  if (other === undefined) return objects;
  throw new FileError(
    "file-invalid",
    `${other.root.where}: expected a v1 Secret, got ${other.apiVersion} ${other.kind}`,
  );
}

/**
 * The data of the steps' credentials, except those whose Secret is missing.
 * @throws FileError file-invalid
 */
export function findCredentials(
  steps: readonly Step[],
  secrets: ReadonlyMap<string, KubernetesObject>,
): Map<StepCredential, SecretData> {
  const found = new Map<StepCredential, SecretData>();
  for (const credential of steps.flatMap((step) => step.credentials)) {
    const secret = secrets.get(
      `${credential.secretNamespace}/${credential.secretName}`,
    );
    if (secret !== undefined) found.set(credential, secretData(secret));
  }
  return found;
}

/** @throws FileError file-invalid when a credential that is not optional has no data */
export function requireCredentials(
  steps: readonly Step[],
  found: ReadonlyMap<StepCredential, SecretData>,
): void {
  for (const { credentials, name } of steps) {
    const missing = credentials.find(
      (one) => !one.isOptional && !found.has(one),
    );
    if (missing === undefined) continue;
    throw new FileError(
      "file-invalid",
      `the step ${quoted(name)} needs the Secret ${quoted(`${missing.secretNamespace}/${missing.secretName}`)}, which is not in the files of --function-credentials`,
    );
  }
}

/**
 * Makes each Secret a credential with the Secret's name, for a request without a pipeline step.
 * @throws FileError file-invalid
 */
export function credentialsByName(
  secrets: readonly KubernetesObject[],
): Map<string, Credentials> {
  const credentials = new Map<string, Credentials>();
  for (const secret of secrets) {
    if (credentials.has(secret.name))
      throw new FileError(
        "file-invalid",
        `--function-credentials: ${secret.root.where}: two Secrets are named ${quoted(secret.name)}, expected one for each credential`,
      );
    const source = {
      case: "credentialData",
      value: { data: secretData(secret) },
    } as const;
    credentials.set(secret.name, create(CredentialsSchema, { source }));
  }
  return credentials;
}

/** Indexes the Secrets in a list of objects by `namespace/name`. */
export function secretsByName(
  objects: readonly KubernetesObject[],
): ReadonlyMap<string, KubernetesObject> {
  return new Map(
    objects
      .filter(isSecret)
      .map((secret) => [`${secret.namespace}/${secret.name}`, secret]),
  );
}

/**
 * Decodes a Secret. `stringData` takes precedence over `data`, as in a cluster. Values never appear
 * in messages.
 */
export function secretData({ root }: KubernetesObject): SecretData {
  const data = member(root, "data");
  const entries = [...texts(data).keys()].map((key): [string, Uint8Array] => {
    const field = member(data, key);
    const base64 = optionalText(field).replace(/[\r\n]/g, "");
    const bytes = Buffer.from(base64, "base64");
    if (bytes.toString("base64") !== base64) {
      throw new FileError("file-invalid", `${field.where}: expected base64`);
    }
    return [key, bytes];
  });
  const plain = [...texts(member(root, "stringData"))].map(
    ([key, value]): [string, Uint8Array] => [key, Buffer.from(value)],
  );
  return Object.fromEntries([...entries, ...plain]);
}
