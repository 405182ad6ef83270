/** A parsed and validated signed module manifest. */
export interface SignedManifest {
  /** The permanent name of the module instance. */
  readonly binding: string;
  readonly alias: string;
  readonly kind: "module" | "solution";
  readonly generation: bigint;
  /** True for a withdrawal, which has only the identity fields. */
  readonly removed: boolean;
  readonly host: { readonly coordinate: string; readonly domain: string };
  readonly release: {
    readonly publisher: string;
    readonly name: string;
    readonly version: string;
  };
  readonly workloads: readonly Workload[];
  readonly endpoints: readonly Endpoint[];
  readonly frontend: Frontend | null;
  readonly group: Group | null;
  readonly authority: Authority | null;
}

export interface Workload {
  readonly service: string;
  readonly container: string;
}

export interface Endpoint {
  readonly name: string;
  readonly service: string;
  readonly api: string;
  readonly address: string;
}

export interface Group {
  readonly id: string;
  readonly title: string;
  readonly order: bigint;
}

export interface Frontend {
  readonly title: string;
  readonly order: bigint;
  readonly exposedModule: string;
  readonly hostContract: bigint;
  readonly payload: {
    readonly artifact: string;
    readonly digest: string;
    readonly mediaType: string;
  } | null;
  readonly surfaces: readonly Surface[];
}

export interface Surface {
  readonly id: string;
  readonly client: string;
  readonly title: string;
  /** "" = no description. */
  readonly description: string;
  readonly module: string;
  readonly contract: bigint;
  readonly applies: "always" | { readonly tagged: readonly string[] };
  readonly events: readonly string[];
}

export interface Authority {
  readonly principal: string;
  readonly bindings: readonly AuthorityBinding[];
  readonly queues: readonly string[];
  readonly namespaces: readonly string[];
  readonly resourceKinds: readonly string[];
  /** "" = no role is declared. */
  readonly installationRole: string;
  readonly edgeDependencies: readonly {
    readonly module: string;
    readonly presence: string;
  }[];
}

export interface AuthorityBinding {
  readonly id: string;
  readonly audience: string;
  readonly operations: Readonly<Partial<Record<Operation, readonly string[]>>>;
}

export const operations = ["headless", "invoke", "lookup"] as const;
export type Operation = (typeof operations)[number];
