/** A function that returns the observed XR with a new status, in each SDK's usual way. */

export const RETURNS_XR = "returns-xr";
export const CHANGES_CLAIM = "changes-claim";

/**
 * Each adds that branch to a template's function, before it composes anything. The XR's name selects
 * the branch: {@link RETURNS_XR}, or {@link CHANGES_CLAIM}, which also changes `spec.claimRef.kind`.
 */
export const RETURNING_XR = {
  go: insertBefore(
    "greeting := resource.NewDesiredComposed()",
    `if name == "${RETURNS_XR}" || name == "${CHANGES_CLAIM}" {
      if name == "${CHANGES_CLAIM}" {
        _ = xr.Resource.SetString("spec.claimRef.kind", "Pod")
      }
      _ = xr.Resource.SetString("status.phase", "Ready")
      return rsp, response.SetDesiredCompositeResource(rsp, xr)
    }
    `,
  ),
  python: insertBefore(
    'greeting = rsp.desired.resources["greeting"]',
    `if name in ("${RETURNS_XR}", "${CHANGES_CLAIM}"):
            if name == "${CHANGES_CLAIM}":
                xr["spec"]["claimRef"]["kind"] = "Pod"
            xr["status"]["phase"] = "Ready"
            resource.update(rsp.desired.composite, xr)
            return rsp
        `,
  ),
  rust: insertBefore(
    "let config_map = json!",
    `if name == "${RETURNS_XR}" || name == "${CHANGES_CLAIM}" {
        let mut xr = xr.clone();
        if name == "${CHANGES_CLAIM}" {
            xr["spec"]["claimRef"]["kind"] = json!("Pod");
        }
        xr["status"]["phase"] = json!("Ready");
        let desired = response.desired.get_or_insert_default();
        desired.composite.get_or_insert_default().set_json(xr);
        return Ok(());
    }
    `,
  ),
  typescript: (source: string) =>
    insertBefore(
      "const configMap = {",
      `if (name === "${RETURNS_XR}" || name === "${CHANGES_CLAIM}") {
        const xr = sdk.getObservedCompositeResource(request);
        if (name === "${CHANGES_CLAIM}") xr.resource.spec.claimRef.kind = "Pod";
        sdk.setDesiredCompositeResource(response, xr);
        return sdk.setDesiredCompositeStatus({ rsp: response, status: { phase: "Ready" } });
      }
      `,
    )(`import * as sdk from "@crossplane-org/function-sdk-typescript";
    ${source}`),
};

function insertBefore(anchor: string, code: string) {
  return (source: string) => {
    if (!source.includes(anchor))
      throw new Error(`the template does not contain ${anchor}`);
    return source.replace(anchor, () => code + anchor);
  };
}

/** A claim's XR, whose spec has the values that a conversion to a language's own types could change. */
export function claimedXr(name: string, module: { ref: string }) {
  const claimRef = {
    apiVersion: "example.org/v1",
    kind: "Bucket",
    namespace: "team-a",
    name,
  };
  const tags = Array.from({ length: 100 }, (_, at) => [`tag-${at}`, `${at}`]);
  return {
    apiVersion: "example.org/v1",
    kind: "XBucket",
    metadata: {
      name,
      uid: `uid-${name}`,
      labels: { "crossplane.io/claim-namespace": claimRef.namespace },
    },
    spec: {
      module,
      claimRef,
      compositionRef: { name: "buckets" },
      resourceRefs: [
        { apiVersion: "s3.example.org/v1", kind: "Bucket", name: "logs" },
        { apiVersion: "v1", kind: "ConfigMap", namespace: "team-a", name },
      ],
      writeConnectionSecretToRef: { namespace: "crossplane-system", name },
      integers: [0, 3, -1, 2 ** 31, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER],
      floats: [0.1, -2.5, 0.1 + 0.2, 1e-7, Number.MIN_VALUE],
      large: [2 ** 53 + 2, 2 ** 63, -(2 ** 63), 1e21, Number.MAX_VALUE],
      unset: null,
      empty: { object: {}, list: [], text: "", flag: false, unset: null },
      nested: [null, {}, [], [[1], { versioning: true }]],
      text: ["Zürich", "e\u0301", "東京", "🪣", '<a href="b">\\\n\u2028'],
      lookalikes: ["1", "1.0", "true", "null", "NaN", "2026-01-02T00:00:00Z"],
      keys: { größe: 1, "10": 2, "9": 3, "example.org/a.b": 4, "": 5 },
      tags: Object.fromEntries(tags),
    },
    status: { phase: "Creating" },
  };
}
