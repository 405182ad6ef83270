import { afterEach, describe, expect, it, vi } from "vitest";

import type { RequestScope } from "../../src/common/ports.js";
import {
  createRequestScope,
  scopeFromSignal,
} from "../../src/common/request-scope.js";

interface TestScope {
  readonly scope: RequestScope;
  readonly cancel: () => void;
}

const factories: { name: string; make: () => TestScope }[] = [
  {
    name: "createRequestScope",
    make: () => {
      const scope = createRequestScope({ deadlineAtMs: 7 });
      return { scope, cancel: () => scope.cancel() };
    },
  },
  {
    name: "scopeFromSignal",
    make: () => {
      const controller = new AbortController();
      const scope = scopeFromSignal(7, controller.signal);
      return { scope, cancel: () => controller.abort() };
    },
  },
];

describe("request-scope", () => {
  afterEach(() => {
    vi.unstubAllGlobals();
  });

  describe.each(factories)("$name", ({ make }) => {
    it("starts with the given deadline and is not cancelled", () => {
      const { scope } = make();

      expect(scope.deadlineAtMs).toBe(7);
      expect(scope.cancelled).toBe(false);
      expect(scope.signal.aborted).toBe(false);
    });

    it("notifies each subscription once, in order, on cancellation", () => {
      const { scope, cancel } = make();
      const notified: string[] = [];
      const twice = () => notified.push(`twice ${scope.cancelled}`);
      scope.onCancel(() => notified.push(`first ${scope.cancelled}`));
      scope.onCancel(twice);
      scope.onCancel(twice);

      cancel();
      cancel();

      expect(notified).toEqual(["first true", "twice true", "twice true"]);
    });

    it("skips unsubscribed listeners and notifies the others", () => {
      const { scope, cancel } = make();
      const notified: string[] = [];
      const listener = () => notified.push("same");
      const unsubscribe = scope.onCancel(listener);
      scope.onCancel(listener);
      const unsubscribeLast = scope.onCancel(() => notified.push("last"));
      scope.onCancel(() => unsubscribeLast());

      unsubscribe();
      unsubscribe();
      cancel();

      expect(notified).toEqual(["same", "last"]);
    });

    it("skips a listener that an earlier listener unsubscribes during cancellation", () => {
      const { scope, cancel } = make();
      const notified = vi.fn();
      let unsubscribe: () => void = () => undefined;
      scope.onCancel(() => unsubscribe());
      unsubscribe = scope.onCancel(notified);

      cancel();

      expect(notified).not.toHaveBeenCalled();
    });

    it("does not notify a listener that subscribes after cancellation", () => {
      const { scope, cancel } = make();
      const notified = vi.fn();

      cancel();
      const unsubscribe = scope.onCancel(notified);
      unsubscribe();

      expect(scope.cancelled).toBe(true);
      expect(notified).not.toHaveBeenCalled();
    });

    it("aborts its signal on cancellation", () => {
      const { scope, cancel } = make();
      const aborted = vi.fn();
      scope.signal.addEventListener("abort", aborted);

      cancel();

      expect(aborted).toHaveBeenCalledTimes(1);
      expect(scope.signal.aborted).toBe(true);
    });

    it("returns an aborted signal when the signal is first read after cancellation", () => {
      const { scope, cancel } = make();

      cancel();

      expect(scope.signal.aborted).toBe(true);
    });
  });

  it("creates the AbortController only when the signal is read", () => {
    const onConstruct = vi.fn();
    vi.stubGlobal(
      "AbortController",
      class extends AbortController {
        constructor() {
          super();
          onConstruct();
        }
      },
    );
    const scope = createRequestScope({ deadlineAtMs: 0 });
    scope.onCancel(() => undefined);
    scope.cancel();
    expect(onConstruct).not.toHaveBeenCalled();

    expect(scope.signal).toBe(scope.signal);

    expect(onConstruct).toHaveBeenCalledTimes(1);
  });

  it("notifies the other listeners and aborts the signal when a listener throws", () => {
    const later: (() => void)[] = [];
    vi.stubGlobal("queueMicrotask", (task: () => void) => later.push(task));
    const scope = createRequestScope({ deadlineAtMs: 0 });
    const { signal } = scope;
    const notified = vi.fn();
    scope.onCancel(() => {
      throw new Error("faulty");
    });
    scope.onCancel(notified);

    scope.cancel();

    expect(notified).toHaveBeenCalledTimes(1);
    expect(signal.aborted).toBe(true);
    expect(later).toHaveLength(1);
    expect(later[0]).toThrow("faulty");
  });
});
