/** A function laid out like Crossplane's function-template-typescript. It knows nothing of WebAssembly. */
import * as sdk from "@crossplane-org/function-sdk-typescript";
import ipaddr from "ipaddr.js";
import { Service } from "kubernetes-models/v1";

import { background } from "./background.js";
import { probes } from "./probes.js";

export class Function implements sdk.FunctionHandler {
  async RunFunction(
    req: sdk.RunFunctionRequest,
    logger?: sdk.Logger,
  ): Promise<sdk.RunFunctionResponse> {
    const rsp = sdk.to(req);
    const input = (sdk.getInput(req) ?? {}) as Record<string, string>;
    if (input.background) {
      await background[input.background]((text) => sdk.normal(rsp, text));
      return rsp;
    }
    if (input.probe) {
      const value = await probes[input.probe](input, req, logger);
      return sdk.setDesiredResources(rsp, { probe: { value } });
    }

    const xr = sdk.getObservedCompositeResource(req)?.resource;
    if (!xr?.metadata?.name) throw new Error("the XR has no name");
    const desired = sdk.getDesiredComposedResources(req);
    const clusterIP = ipaddr.IPv4.broadcastAddressFromCIDR(input.cidr);
    const service = new Service({
      metadata: { name: xr.metadata.name, namespace: undefined },
      spec: { clusterIP: clusterIP.toString(), ports: [{ port: 80 }] },
    });
    const token =
      sdk.getCredentials(req, "api").credentialData?.data.token.toString() ??
      "";
    desired.service = sdk.fromModel(service);
    desired.service.connectionDetails = { token: Buffer.from(token) };
    if (desired["database-1"])
      desired["database-1"].ready = sdk.Ready.READY_TRUE;
    sdk.setDesiredComposedResources(rsp, desired);
    sdk.setDesiredResources(rsp, { "database-0": { spec: { size: 0.1 } } });

    const ready = Object.values(sdk.getObservedComposedResources(req)).filter(
      ({ resource }) => sdk.getCondition(resource, "Ready").status === "True",
    ).length;
    const [zones] = sdk.getRequiredResource(req, "zones");
    const status = { ready, zones: zones.map(({ resource }) => resource) };
    sdk.setDesiredCompositeStatus({ rsp, status });
    sdk.requireResource(rsp, "zones", {
      apiVersion: "v1",
      kind: "Zone",
      matchName: "a",
    });
    sdk.setContextKey(rsp, "example.org/input", input);
    rsp.conditions.push({
      type: "Composed",
      status: sdk.Status.STATUS_CONDITION_TRUE,
      reason: "Done",
    });
    sdk.normal(rsp, `composed ${xr.metadata.name}`);
    return rsp;
  }
}
