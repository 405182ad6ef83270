import {
  ANY_CREDENTIAL,
  type ModuleManifest,
  requirementsOf,
} from "../../../admission/index.js";
import type { RunFunctionResponse } from "../../../gen/run_function_pb.js";
import type { FoundModule } from "../../common/find-module.js";
import type { Both } from "./sides.js";

/** One side of a comparison. */
export type Version = FoundModule | FunctionServer | CompositionVersion;

/** A side that runs whichever modules its Compositions name. */
interface CompositionVersion {
  /** The path of the Compositions, escaped for messages. */
  readonly name: string;
}

export type Versions = Both<Version>;

export function isServer(version: Version): version is FunctionServer {
  return "target" in version;
}

export function isModule(version: Version): version is FoundModule {
  return "found" in version;
}

/** Whether no `<old>` and `<new>` are given. */
export function comparesCompositions({ old }: Versions): boolean {
  return !isModule(old) && !isServer(old);
}

export function manifestOf(version: Version): ModuleManifest | null {
  return isModule(version) ? version.manifest : null;
}

/** The sides that are modules, the old one first. */
export function modulesOf(versions: Versions): FoundModule[] {
  return [versions.old, versions.new].filter(isModule);
}

/** The first side that is a server, if any. */
export function serverOf(versions: Versions): FunctionServer | undefined {
  return [versions.old, versions.new].find(isServer);
}

/** The capabilities that only the new module requires, and that the operator must grant. */
export function newlyRequired(versions: Versions): string[] {
  const requiredBy = (one: Version) => {
    const manifest = manifestOf(one);
    return manifest === null ? [] : requirementsOf(manifest.requires);
  };
  const before = new Set(
    requiredBy(versions.old).map(({ request }) => JSON.stringify(request)),
  );
  const added = requiredBy(versions.new)
    .filter(({ request }) => !before.has(JSON.stringify(request)))
    .map(({ description }) => description);
  const takesAny = (one: Version) =>
    manifestOf(one)?.requires.credentials.includes(ANY_CREDENTIAL) === true;
  if (takesAny(versions.new) && !takesAny(versions.old))
    added.push('every permitted step credential ("*")');
  return added;
}

export interface FunctionServer {
  /** The command-line argument, escaped for messages. */
  readonly name: string;
  /** The gRPC target. */
  readonly target: string;
  /**
   * Sends RunFunctionRequest bytes. After a crash, it first waits for the server to restart.
   * @param label names the request in later messages, if it crashes the server
   * @throws ServerFailure; ConfigError flag-invalid if the server is not a function's
   */
  call(
    request: Uint8Array,
    label: string,
    onResponse: (durationMs: number) => void,
  ): Promise<RunFunctionResponse>;
  close(): Promise<void> | void;
}

export const SCHEME = "grpc://";

/** An IP address or `localhost` with a port counts too, so that it is not pulled from Docker Hub. */
export function isServerAddress(text: string): boolean {
  return (
    text.startsWith(SCHEME) || /^(?:localhost|\d+(?:\.\d+){3}):\d+$/u.test(text)
  );
}
