/** Gives one response to both the commands and Crossplane, and compares what they make of it. */
import { setTimeout as delay } from "node:timers/promises";

import type { Api } from "../api.js";
import { API_VERSION } from "../definitions.js";
import { type Hook, hookScript } from "../generative/hook.js";
import {
  bystanders,
  CONFIG_MAP,
  PLATFORM,
  SECRET_KIND,
  TENANT,
  WIDGET,
} from "../generative/platform.js";
import { Random } from "../generative/random.js";
import { labelled } from "../kubectl.js";
import { type Case, MARKER } from "./cases.js";
import { preview } from "./commands.js";
import {
  composedOf,
  conditionOf,
  type State,
  unmetRequests,
} from "./differences.js";
import { copyOf, exportOf, type Source } from "./exports.js";
import { GADGET, KINDS, OTHER_GADGET_VERSION, pipeline } from "./kinds.js";
import { evaluate, type Previews, type Verdict } from "./oracle.js";

export type CaseResult = Previews & Verdict;

const LISTED_KINDS = [
  CONFIG_MAP,
  SECRET_KIND,
  WIDGET,
  GADGET,
  { apiVersion: "v1", kind: "Service" },
  { apiVersion: "v1", kind: "ServiceAccount" },
];
/** A violation is reported only if it persists this long, because the garbage collector is asynchronous. */
const SETTLE_MS = 60_000;
/** The first XRs also wait for Crossplane's controllers and for the module to compile. */
const START_MS = 180_000;

/** Two namespaces, which hold the objects of one case at a time. */
export class Site {
  static #count = 0;
  readonly #api: Api;
  readonly #namespaces: Record<string, string>;
  readonly #owners: object[] = [];

  private constructor(api: Api) {
    const prefix = `function-wasm-test-planned-${++Site.#count}`;
    this.#api = api;
    this.#namespaces = {
      [TENANT]: `${prefix}-tenant`,
      [PLATFORM]: `${prefix}-platform`,
    };
  }

  static async open(api: Api): Promise<Site> {
    const site = new Site(api);
    for (const name of Object.values(site.#namespaces))
      await api.create(
        labelled({ apiVersion: "v1", kind: "Namespace", metadata: { name } }),
      );
    return site;
  }

  async run(testCase: Case): Promise<CaseResult> {
    for (const namespace of Object.values(this.#namespaces))
      for (const object of bystanders(namespace))
        await this.#api.create(object);
    const first = await this.#create(testCase, "before", testCase.before);
    const before = await this.#reconciled(first, "Before");
    const unmetBefore = unmetRequests(
      this.#resolve(testCase.before).response,
      before,
      before,
    );
    if (unmetBefore.length > 0) throw new Error(`setup failed: ${unmetBefore}`);

    const { after: hook, scope } = testCase;
    let owner = first;
    let previews: Previews;
    if (scope === "Operation") {
      const operation = this.#owner(testCase, "after", hook);
      const exported = { owner: operation, observed: [] };
      previews = {
        complete: await preview(testCase, "complete", exported, before.objects),
        damaged: [],
      };
      owner = await this.#create(testCase, "after", hook);
    } else {
      const { script } = this.#owner(testCase, "before", hook).spec;
      previews = await this.#previewXr(testCase, before, script);
      // The oracle must also notice if Crossplane deletes a leaked object.
      before.objects = await this.#objects();
      await this.#api.patch(first, { spec: { script } });
    }

    const { response } = this.#resolve(hook);
    const settled = AbortSignal.timeout(SETTLE_MS);
    // A result must be seen twice, because the second reconcile can fail where the first did not.
    for (let passes = 0; ; await delay(1_000)) {
      const after = await this.#reconciled(owner, "After");
      const verdict = evaluate(testCase, previews, { response, before, after });
      passes = verdict.violations.length === 0 ? passes + 1 : 0;
      if (passes === 2 || after.isStuck || (passes === 0 && settled.aborted))
        return { ...previews, ...verdict };
    }
  }

  /** Leaks some objects, and runs the commands on two exports of the XR with its next script. */
  async #previewXr(testCase: Case, before: State, script): Promise<Previews> {
    const { after, exports, number, seed } = testCase;
    const random = new Random("export", seed, number);
    const byName = composedOf(before);
    const composed = [...byName.values()];
    const omitted = [...byName]
      .filter(([name]) => !(name in after.response.desired.resources))
      .map(([, object]) => object);
    const standalone = before.objects.filter((one) => !composed.includes(one));
    const leaked = await Promise.all(
      [
        copyOf(omitted[0] ?? random.pick(...composed), "-leaked"),
        // Responses use the last two names for new resources.
        copyOf(
          random.pick(...composed),
          "-forgotten",
          random.pick("forgotten", "added", "moved"),
        ),
      ].map((copy) => this.#api.create(copy)),
    );
    const converted = await this.#api.get({
      ...byName.get("gadget"),
      apiVersion: OTHER_GADGET_VERSION,
    });
    const source: Source = {
      owner: { ...before.owner, spec: { ...before.owner.spec, script } },
      composed,
      omitted,
      leaked,
      standalone,
      converted: [converted],
      secrets: before.connection ? [before.connection] : [],
    };
    const run = (label: keyof Previews) => {
      const exported = exportOf(source, exports[label], random);
      return preview(testCase, label, exported, standalone);
    };
    return { complete: await run("complete"), damaged: await run("damaged") };
  }

  /** Deletes the case's objects, including those that were left behind or have finalizers. */
  async clear(): Promise<void> {
    for (const owner of this.#owners) await this.#api.delete(owner);
    for (const owner of this.#owners.splice(0))
      while (await this.#api.get(owner)) await delay(300);
    for (let left; (left = await this.#objects()).length > 0; await delay(300))
      for (const object of left) {
        if (object.metadata.finalizers)
          await this.#api
            .patch(object, { metadata: { finalizers: null } })
            // The garbage collector may have been faster.
            .catch(() => undefined);
        await this.#api.delete(object);
      }
  }

  #owner({ number, scope }: Case, phase: string, hook: Hook) {
    const options = { copyDesired: false, copyContext: false };
    const script = { hook: hookScript({ ...this.#resolve(hook), ...options }) };
    const kind = KINDS[scope];
    if (scope !== "Operation") {
      const namespace =
        scope === "namespaced XR" ? this.#namespaces[TENANT] : undefined;
      const metadata = { name: `case-${number}`, namespace };
      return { apiVersion: API_VERSION, kind, metadata, spec: { script } };
    }
    const [step] = pipeline();
    step.input.config = script;
    return {
      apiVersion: "ops.crossplane.io/v1alpha1",
      kind,
      metadata: { name: `function-wasm-test-case-${number}-${phase}` },
      spec: { mode: "Pipeline", retryLimit: 1, pipeline: [step] },
    };
  }

  async #create(testCase: Case, phase: string, hook: Hook) {
    const owner = this.#owner(testCase, phase, hook);
    await this.#api.create(labelled(owner));
    this.#owners.push(owner);
    return owner;
  }

  /** Waits until Crossplane has applied or failed the response whose marker has this reason. */
  async #reconciled(address, reason: string): Promise<State> {
    const timeout = AbortSignal.timeout(
      reason === "Before" ? START_MS : SETTLE_MS,
    );
    for (; ; await delay(400)) {
      const owner = await this.#api.get(address);
      const synced = conditionOf(owner, "Synced");
      const isApplied =
        owner.kind === KINDS.Operation
          ? conditionOf(owner, "Succeeded")?.status === "True"
          : conditionOf(owner, MARKER)?.reason === reason;
      // The first XRs of a kind fail until Crossplane has its RBAC rules, and the module is compiled.
      const hasFailed =
        (reason === "After" || owner.kind === KINDS.Operation) &&
        (synced?.status === "False" ||
          conditionOf(owner, "Succeeded")?.status === "False");
      if (hasFailed || (isApplied && synced)) return await this.#state(owner);
      if (timeout.aborted)
        return { ...(await this.#state(owner)), isStuck: true };
    }
  }

  async #state(owner): Promise<State> {
    const { namespace = "default", uid } = owner.metadata;
    const secret = owner.spec.writeConnectionSecretToRef;
    const [objects, connection, events] = await Promise.all([
      this.#objects(),
      secret && this.#api.get({ ...SECRET_KIND, metadata: secret }),
      this.#api.getPath(
        `/api/v1/namespaces/${namespace}/events?fieldSelector=involvedObject.uid=${uid}`,
      ),
    ]);
    return { owner, objects, connection, events: events.items };
  }

  async #objects() {
    const lists = Object.values(this.#namespaces).flatMap((namespace) =>
      LISTED_KINDS.map(({ apiVersion, kind }) =>
        this.#api.list(apiVersion, kind, namespace),
      ),
    );
    // Kubernetes adds these to each namespace.
    return (await Promise.all(lists))
      .flat()
      .filter(
        ({ metadata }) =>
          !["kube-root-ca.crt", "default"].includes(metadata.name),
      );
  }

  /** Replaces the namespace placeholders. */
  #resolve(hook: Hook): Hook {
    let text = JSON.stringify(hook);
    for (const [placeholder, name] of Object.entries(this.#namespaces))
      text = text.replaceAll(placeholder, name);
    return JSON.parse(text);
  }
}
