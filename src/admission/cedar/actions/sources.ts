import { repositoryEntity } from "../entities.js";
import {
  type ActionTable,
  exampleLocation,
  withContext,
} from "./definition.js";

/** The actions that decide where a module may come from, and who must sign it. */
export const sourceActionTable = {
  pullModule: {
    principal: "Request",
    resource: "Repository",
    context: "",
    layers: ["composition", "operator"],
    toCedar: ({ location }) => withContext(repositoryEntity(location), {}),
    keyFields: ({ location }) => ({ location }),
    sampleRequests: [{ action: "pullModule", location: exampleLocation }],
    describe: () => null,
    authority: () => null,
  },

  /**
   * A requirement, not a permission: if evaluation fails, the signature is required
   * (`../decision.ts`).
   */
  requireSignature: {
    principal: "Module",
    resource: "Repository",
    // Optional, so that a rule with `context has lacksKeys` is also valid in earlier releases.
    context: "lacksKeys?: Bool",
    layers: ["operator"],
    toCedar: ({ location, lacksKeys }) =>
      withContext(repositoryEntity(location), lacksKeys ? { lacksKeys } : {}),
    keyFields: ({ location, lacksKeys }) => ({ location, lacksKeys }),
    sampleRequests: [
      { action: "requireSignature", location: exampleLocation },
      {
        action: "requireSignature",
        location: exampleLocation,
        lacksKeys: true,
      },
    ],
    describe: () => null,
    authority: () => null,
  },

  trustSigner: {
    principal: "Module",
    resource: "Repository",
    context: "issuer: String, identity: String",
    layers: ["operator"],
    toCedar: ({ location, issuer, identity }) =>
      withContext(repositoryEntity(location), { issuer, identity }),
    keyFields: ({ location, issuer, identity }) => ({
      location,
      issuer,
      identity,
    }),
    sampleRequests: [
      {
        action: "trustSigner",
        location: exampleLocation,
        issuer: "https://issuer.example.com",
        identity: "https://example.com/team/module",
      },
    ],
    describe: () => null,
    authority: () => null,
  },
} satisfies ActionTable<"pullModule" | "requireSignature" | "trustSigner">;
