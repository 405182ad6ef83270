/**
 * Provides `process.env`. Top-level code runs during the build, without the step's variables. This file records what
 * that code reads, so that the build can report it, and so that no run uses a stale value.
 */
import {
  deny,
  isBuilding,
  isTraced,
  reportToBuild,
  traceThisRun,
} from "./denials.js";
import { getEnvironment, log } from "./host.js";
import { whyNotApplied } from "./node-variables.js";
import { callersOf, isOwn, project } from "./origin.js";

/** Stands for all variables, when code lists or copies them. */
const ALL = "*";
/** Only the build's warm-up can set a variable with this name. */
const TRACE = "=trace";
/** Serializers and validators look for these on any object. */
const NOT_VARIABLES = new Set(["then", "toJSON"]);
/** Code reads these to find the API server, or to see whether it runs in a cluster. */
const CLUSTER_VARIABLES = new Set([
  "KUBERNETES_SERVICE_HOST",
  "KUBERNETES_SERVICE_PORT",
]);
const SERVER_VARIABLES = new Map(project.serverVariables);
/** @type {Record<string, string>} Crossplane and the base image set these in a function's pod. */
const DEFAULTS = {
  HOME: "/home/nonroot",
  PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
  TLS_SERVER_CERTS_DIR: "/tls/server",
};

const variables = { ...DEFAULTS };
/** @type {Map<string, Error>} The stack of each variable's first read. */
const reads = new Map();
/** @type {string[]} The callers of the code that read all variables. */
const copiers = [];
/** @type {Set<string | symbol>} As in a container, an assignment or deletion replaces the step's value. */
const overwritten = new Set();

export const env = new Proxy(variables, {
  get: (_, name) => Reflect.get(recorded(name), name),
  has: (_, name) => Reflect.has(recorded(name), name),
  getOwnPropertyDescriptor: (_, name) =>
    Reflect.getOwnPropertyDescriptor(recorded(name), name),
  ownKeys: () => Reflect.ownKeys(recorded(ALL)),
  set: (_, name, value) => assign(name, String(value)),
  defineProperty: (_, name, { value }) => assign(name, String(value)),
  deleteProperty(_, name) {
    overwrite(name);
    return Reflect.deleteProperty(variables, name);
  },
});

/**
 * Sets the run's variables, and reports those that would have another effect in a container.
 *
 * @returns {void}
 * @throws {Error} if the build has used another value for one of them
 */
export function loadEnvironment() {
  const names = [];
  for (const [name, value] of getEnvironment()) {
    if (name === TRACE) traceThisRun();
    if (name === TRACE || value === DEFAULTS[name]) continue;
    refuseStaleValue(name, value);
    if (overwritten.has(name)) continue;
    const reason = whyNotApplied(name, value) ?? whyUnread(name);
    if (reason !== undefined) deny("env", reason, []);
    variables[name] = value;
    names.push(name);
  }
  if (copiers.length > 0 && names[0] !== undefined) reportStaleCopy(names[0]);
}

/**
 * @param {string} name
 * @param {string} value
 * @returns {void}
 */
function refuseStaleValue(name, value) {
  const read = reads.get(name);
  if (read !== undefined)
    throw new Error(
      `top-level code read process.env.${name} during the build, when it was ${DEFAULTS[name] ?? "not set"} (${callersOf(read)[0]}). Read it inside the function, or do not set it for this step.`,
    );
  // bundle.js replaces this variable.
  if (name === "NODE_ENV" && value !== "production")
    throw new Error(
      'the build replaced process.env.NODE_ENV with "production". Do not set it to another value for this step.',
    );
}

/**
 * @param {string} name
 * @returns {string | undefined}
 */
function whyUnread(name) {
  const location = SERVER_VARIABLES.get(name);
  if (location === undefined) return undefined;
  return `only the gRPC server reads ${name} (${location}), and a module does not run it: read the variable inside the function`;
}

/**
 * Libraries list the variables to find their own debug settings, so only the project's copy is a denial.
 *
 * @param {string} name of a variable that the step sets
 * @returns {void}
 */
function reportStaleCopy(name) {
  const copy = "top-level code read all of process.env during the build";
  if (copiers.some(isOwn)) {
    const reason = `${copy}, so it did not see ${name}: read the variables inside the function`;
    deny("env", reason, copiers);
    return;
  }
  const message = `${copy} (${copiers[0]}), so it did not see this step's variables`;
  log("warn", message, []);
}

/**
 * @param {string | symbol} name
 * @param {string} value
 * @returns {boolean}
 */
function assign(name, value) {
  // Node.js reads its other variables only at startup.
  const reason = name === "TZ" ? whyNotApplied(name, value) : undefined;
  if (reason !== undefined) deny("env", reason);
  overwrite(name);
  return Reflect.set(variables, name, value);
}

/**
 * @param {string | symbol} name
 * @returns {typeof variables}
 */
function recorded(name) {
  if (typeof name !== "string" || overwritten.has(name)) return variables;
  if (CLUSTER_VARIABLES.has(name) && !(name in variables)) denyCluster(name);
  if (!isTraced) return variables;
  if (name in Object.prototype || NOT_VARIABLES.has(name)) return variables;
  const read = new Error();
  if (!isBuilding || !(name in DEFAULTS))
    reportToBuild({ kind: "variable", name, stack: read.stack ?? "" });
  // The build discards a warm-up that may have stored the value.
  if (!isBuilding) return variables;
  if (name === ALL) copiers.push(...callersOf(read));
  else if (!reads.has(name)) reads.set(name, read);
  return variables;
}

/**
 * @param {string | symbol} name
 * @returns {void}
 */
function overwrite(name) {
  // After a warm-up, this would hide the step's value from every run.
  if (isTraced && !isBuilding) recorded(name);
  overwritten.add(name);
}

/**
 * Libraries read the variable only to describe their platform. A client library cannot be bundled.
 *
 * @param {string} name
 * @returns {void}
 */
function denyCluster(name) {
  if (!isOwn(callersOf(new Error())[0])) return;
  deny(
    "kubernetes",
    `a module has no ${name}, and no access to the Kubernetes API: request resources from Crossplane with Requirements (see docs/migration-recipes.md)`,
  );
}
