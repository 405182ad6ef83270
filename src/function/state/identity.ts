import {
  ADOPTED_BY,
  type CompositeResource,
  hasHashSuffix,
  type ObjectIdentity,
  resourceKindOf,
  textOf,
} from "../../admission/index.js";
import { readComposite } from "../request/composite.js";
import {
  COMPOSITE_LABEL,
  generatedName,
  isRandomName,
} from "./generated-name.js";
import {
  advertisesCapabilities,
  type ScannedRequest,
} from "../request/request.js";
import { HeaderReader, type ObjectHeader, stringAt } from "./object-header.js";
import type { Part } from "../protobuf/same-struct.js";
import { stateOf } from "./state.js";

/**
 * Resolves composed resources to the objects that Crossplane applies, as its `FunctionComposer` and
 * its Operation controller do. Every method may throw FunctionError wire-malformed.
 */
export class IdentityResolver {
  readonly #request: ScannedRequest;
  readonly #xr: CompositeResource;
  readonly #observed: ReadonlyMap<string, Part>;
  readonly #observedObjects = new Map<string, ObjectIdentity>();
  readonly #headers = new HeaderReader();
  readonly #uid: string;
  /** The `generateName` of a resource that specifies none. */
  readonly #defaultPrefix: string;
  /** The composite resource itself. */
  readonly composite: ObjectIdentity;

  constructor(request: ScannedRequest) {
    const xr = readComposite(request);
    this.#request = request;
    this.#xr = xr;
    this.#observed = stateOf(request, "observed").resources;
    const name = this.#xrMetadata("name");
    this.#uid = this.#xrMetadata("uid");
    this.#defaultPrefix = `${this.#xrMetadata("labels", COMPOSITE_LABEL) || name}-`;
    const apiVersion = textOf(xr.field(["apiVersion"]));
    this.composite = {
      kind: resourceKindOf(apiVersion, xr.kind),
      apiVersion,
      namespace: xr.namespace,
      name,
      isNamePending: false,
      nameGenerated: false,
    };
  }

  /** The object that a desired resource with this composition resource name is applied to. */
  desired(resourceName: string, resource: Part): ObjectIdentity {
    const header = this.#headers.read(resource);
    const { apiVersion, kind } = header;
    // Crossplane keeps the observed name and namespace, also when the kind changes.
    const observed = this.observed(resourceName);
    if (observed) return { ...observed, apiVersion, kind };
    // An Operation generates no names.
    const isNamePending = header.name === "" && this.#xr.exists;
    const prefix = header.generateName || this.#defaultPrefix;
    return {
      kind,
      apiVersion,
      namespace: this.#xr.namespace || header.namespace,
      name: isNamePending
        ? generatedName(prefix, this.#uid, resourceName)
        : header.name,
      isNamePending,
      nameGenerated: isNamePending,
    };
  }

  /** The observed objects that have one of these object names, by composition resource name. */
  observedNamed(objectNames: ReadonlySet<string>): Map<string, ObjectIdentity> {
    const objects = new Map<string, ObjectIdentity>();
    for (const [name, part] of this.#observed) {
      const object =
        objectNames.has(this.#headers.read(part).name) && this.observed(name);
      if (object) objects.set(name, object);
    }
    return objects;
  }

  isObserved(resourceName: string): boolean {
    return this.#observed.has(resourceName);
  }

  /** The observed object with this composition resource name. */
  observed(resourceName: string): ObjectIdentity | undefined {
    const known = this.#observedObjects.get(resourceName);
    if (known) return known;
    const part = this.#observed.get(resourceName);
    if (part === undefined) return undefined;
    const header = this.#headers.read(part);
    const object = {
      kind: header.kind,
      apiVersion: header.apiVersion,
      namespace: this.#xr.namespace || header.namespace,
      name: header.name,
      isNamePending: false,
      nameGenerated: this.#wasGenerated(resourceName, header, part),
    };
    this.#observedObjects.set(resourceName, object);
    return object;
  }

  /**
   * Whether Crossplane generated the object's name. This relies on the hash in the name, because a
   * module without the restricted profile can write `generateName`, labels and annotations to an
   * object that it took over.
   */
  #wasGenerated(
    resourceName: string,
    { name, generateName }: ObjectHeader,
    part: Part,
  ): boolean {
    const prefix = generateName || this.#defaultPrefix;
    if (name === generatedName(prefix, this.#uid, resourceName))
      return this.#uid !== "";
    // After a restore, the hash is that of the XR's previous UID.
    const adopter = stringAt(part, "metadata", "annotations", ADOPTED_BY);
    if (adopter !== "" && adopter === this.#uid) return hasHashSuffix(name);
    // Crossplane 1's random names cannot be verified, so accept them only from a caller that may be
    // Crossplane 1.
    if (!isRandomName(name, this.#defaultPrefix)) return false;
    if (advertisesCapabilities(this.#request)) return false;
    const xrCreatedAt = this.#xrMetadata("creationTimestamp");
    return (
      xrCreatedAt !== "" &&
      stringAt(part, "metadata", "creationTimestamp") >= xrCreatedAt
    );
  }

  #xrMetadata(...path: string[]): string {
    return textOf(this.#xr.field(["metadata", ...path]));
  }
}
