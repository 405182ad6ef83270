/** The AWS resources of a Database, and the Usages that order their deletion. They depend only on the XR. */
import type { ObservedDatabase } from "./helpers.ts";
import type {
  Instance,
  ParameterGroup,
  SecurityGroup,
  SecurityGroupIngressRule,
  SubnetGroup,
  Usage,
} from "./models.ts";

export const DATABASE_NAME = "app";
const PORT = 5432;
const INSTANCE_CLASSES: Record<ObservedDatabase["spec"]["size"], string> = {
  small: "db.t4g.small",
  medium: "db.m7g.large",
  large: "db.m7g.2xlarge",
};
/** From this size, gp3 storage has a higher baseline. Below it, AWS refuses both of these fields. */
const LARGE_VOLUME_GB = 400;
const LARGE_VOLUME_BASELINE = { iops: 12_000, storageThroughput: 500 };

/** Selects the resource of the same XR. The provider waits until that resource exists. */
const SAME_XR = { matchControllerRef: true };

/** The keys identify the resources: if you change one, Crossplane deletes that resource and creates another. */
export function resourcesOf(xr: ObservedDatabase): Record<string, object> {
  const database = instance(xr);
  const resources: Record<string, object> = { instance: database };

  // AWS refuses to delete these while the instance exists.
  const dependencies = {
    "security-group": securityGroup(xr),
    "subnet-group": subnetGroup(xr),
    "parameter-group": parameterGroup(xr),
  };
  for (const [name, dependency] of Object.entries(dependencies)) {
    resources[name] = dependency;
    resources[`${name}-usage`] = usage(dependency, database);
  }

  // The key is the range, not its index, so that removing one range does not change the other rules.
  for (const cidr of xr.spec.allowedCidrs) {
    resources[`ingress-${cidr.replace("/", "-")}`] = ingressRule(xr, cidr);
  }
  return resources;
}

function securityGroup({ metadata, spec }: ObservedDatabase): SecurityGroup {
  return {
    apiVersion: "ec2.aws.m.upbound.io/v1beta1",
    kind: "SecurityGroup",
    spec: {
      forProvider: {
        region: spec.network.region,
        vpcId: spec.network.vpcId,
        description: `Database ${metadata.namespace}/${metadata.name}`,
      },
    },
  };
}

function ingressRule(
  { spec }: ObservedDatabase,
  cidr: string,
): SecurityGroupIngressRule {
  return {
    apiVersion: "ec2.aws.m.upbound.io/v1beta1",
    kind: "SecurityGroupIngressRule",
    spec: {
      forProvider: {
        region: spec.network.region,
        securityGroupIdSelector: SAME_XR,
        cidrIpv4: cidr,
        ipProtocol: "tcp",
        fromPort: PORT,
        toPort: PORT,
      },
    },
  };
}

function subnetGroup({ spec }: ObservedDatabase): SubnetGroup {
  return {
    apiVersion: "rds.aws.m.upbound.io/v1beta1",
    kind: "SubnetGroup",
    spec: {
      forProvider: {
        region: spec.network.region,
        subnetIds: spec.network.subnetIds,
      },
    },
  };
}

function parameterGroup({ spec }: ObservedDatabase): ParameterGroup {
  return {
    apiVersion: "rds.aws.m.upbound.io/v1beta1",
    kind: "ParameterGroup",
    spec: {
      forProvider: {
        region: spec.network.region,
        family: `postgres${spec.version}`,
        parameter: [
          {
            name: "log_min_duration_statement",
            value: "1000",
            applyMethod: "immediate",
          },
        ],
      },
    },
  };
}

function instance({ metadata, spec }: ObservedDatabase): Instance {
  return {
    apiVersion: "rds.aws.m.upbound.io/v1beta1",
    kind: "Instance",
    spec: {
      // With a fixed identifier, a repeated creation fails instead of making a second database. initProvider
      // applies only at creation. In forProvider, the UID of a restored XR would rename the running instance.
      initProvider: { identifier: `db-${metadata.uid}` },
      forProvider: {
        region: spec.network.region,
        engine: "postgres",
        engineVersion: spec.version,
        instanceClass: INSTANCE_CLASSES[spec.size],
        multiAz: spec.size === "large",
        allocatedStorage: spec.storageGB,
        // Overrides the small volume's values, which the provider has copied into the spec (late initialization).
        ...(spec.storageGB >= LARGE_VOLUME_GB && LARGE_VOLUME_BASELINE),
        // Otherwise a change waits for the weekly maintenance window.
        applyImmediately: true,
        storageType: "gp3",
        storageEncrypted: true,
        backupRetentionPeriod: 7,
        skipFinalSnapshot: false,
        finalSnapshotIdentifier: `final-${metadata.uid}`,
        dbName: DATABASE_NAME,
        username: "app",
        // The provider generates the password once. A function would generate another on every reconcile.
        autoGeneratePassword: true,
        passwordSecretRef: {
          name: `${metadata.name}-rds-password`,
          key: "password",
        },
        dbSubnetGroupNameSelector: SAME_XR,
        parameterGroupNameSelector: SAME_XR,
        vpcSecurityGroupIdSelector: SAME_XR,
      },
      writeConnectionSecretToRef: { name: `${metadata.name}-rds` },
    },
  };
}

interface TypeMeta {
  apiVersion: string;
  kind: string;
}

/** Blocks the deletion of `used` until `user` is gone. The XR must have only one resource of each kind. */
function usage(used: TypeMeta, user: TypeMeta): Usage {
  const select = ({ apiVersion, kind }: TypeMeta) => ({
    apiVersion,
    kind,
    resourceSelector: SAME_XR,
  });
  return {
    apiVersion: "protection.crossplane.io/v1beta1",
    kind: "Usage",
    spec: { of: select(used), by: select(user), replayDeletion: true },
  };
}
