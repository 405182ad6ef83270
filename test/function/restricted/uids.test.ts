import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { encodeStruct } from "../../../src/function/protobuf/encode-struct.js";
import { decodePart } from "../../../src/function/protobuf/same-struct.js";
import { withoutUids } from "../../../src/function/restricted/hide-uids.js";
import {
  claimedXr,
  configMap,
  generated,
} from "../response-policy/pipeline.js";
import { useHook } from "./hook.js";

const call = useHook();

const UID = "7c1d2e3f-aaaa-4bbb-8ccc-0123456789ab";
const xrOwner = { kind: "App", uid: claimedXr.resource.metadata.uid };
const grant = (metadata = {}, fields = {}) => ({
  apiVersion: "rbac.authorization.k8s.io/v1",
  kind: "RoleBinding",
  metadata: { name: generated("access"), namespace: "platform", ...metadata },
  ...fields,
});
const observing = (resources) => ({
  request: { observed: { composite: claimedXr, resources } },
});

describe("function/restricted: UIDs", () => {
  it("hides only the UID of a platform object", async () => {
    const metadata = { ownerReferences: [xrOwner], labels: { uid: "a" } };
    const resource = grant({ ...metadata, uid: UID }, { spec: { uid: "b" } });

    const { seen, seenBytes } = await call(
      observing({ access: { resource, ready: 1 } }),
    );

    expect(seenBytes.includes(UID)).toBe(false);
    expect(seen.observed.resources.access).toMatchObject({ ready: 1 });
    expect(seen.observed.resources.access.resource).toEqual(
      grant(metadata, { spec: { uid: "b" } }),
    );
    expect(seen.observed.composite.resource).toEqual(claimedXr.resource);
  });

  it("hides it in an object that also contains a Secret", async () => {
    const manifest = { kind: "Secret", data: { password: "hunter2" } };
    const resource = grant({ uid: UID }, { spec: { manifest } });

    const { seen } = await call(observing({ access: { resource } }));

    expect(seen.observed.resources.access.resource).toEqual(
      grant({}, { spec: {} }),
    );
  });

  it("hides the UID of a composed resource that owns another, as for a Usage", async () => {
    const resource = grant({
      uid: "another",
      ownerReferences: [xrOwner, { kind: "RoleBinding", uid: UID }],
      managedFields: [{ fieldsV1: { [`k:{"uid":"${UID}"}`]: {} } }],
    });

    const { seenBytes } = await call(observing({ usage: { resource } }));

    expect(seenBytes.includes(UID)).toBe(false);
  });

  it("shows the UID of the hook's own object, and every UID without the profile", async () => {
    const name = generated("hook-a");
    const own = configMap({ name, namespace: "team-a", uid: UID });
    const platform = { resource: grant({ uid: UID }) };

    const restricted = await call(observing({ "hook-a": own }));
    const plain = await call({
      ...observing({ access: platform }),
      input: { profile: null },
    });

    expect(restricted.seenBytes.includes(UID)).toBe(true);
    expect(plain.seenBytes.includes(UID)).toBe(true);
  });

  it("preserves every other field of any object", async () => {
    const key = fc.string().filter((name) => name !== "ownerReferences");
    const fields = fc.dictionary(key, fc.jsonValue({ maxDepth: 2 }));
    const partOf = (bytes) => ({
      bytes,
      pieces: [{ start: 0, end: bytes.length }],
    });
    await fc.assert(
      fc.property(fields, fields, (body, metadata) => {
        const part = partOf(
          encodeStruct({ ...body, metadata: { ...metadata, uid: UID } }),
        );
        const want = decodePart(part, "the object");
        delete want.metadata.uid;

        const visible = partOf(Buffer.concat(withoutUids(part)));

        expect(decodePart(visible, "the object")).toEqual(want);
      }),
    );
  });
});
