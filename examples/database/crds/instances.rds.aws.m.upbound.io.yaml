# A stand-in for provider-upjet-aws's CRD, with only the fields that this example uses.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: instances.rds.aws.m.upbound.io
spec:
  scope: Namespaced
  group: rds.aws.m.upbound.io
  names:
    kind: Instance
    plural: instances
  versions:
    - name: v1beta1
      served: true
      storage: true
      subresources:
        status: {}
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [forProvider]
              properties:
                initProvider:
                  type: object
                  properties:
                    identifier: { type: string }
                forProvider:
                  type: object
                  required: [region, instanceClass]
                  properties:
                    region: { type: string }
                    identifier: { type: string }
                    engine: { type: string }
                    engineVersion: { type: string }
                    instanceClass: { type: string }
                    multiAz: { type: boolean }
                    allocatedStorage: { type: number }
                    iops: { type: number }
                    storageThroughput: { type: number }
                    applyImmediately: { type: boolean }
                    storageType: { type: string }
                    storageEncrypted: { type: boolean }
                    backupRetentionPeriod: { type: number }
                    skipFinalSnapshot: { type: boolean }
                    finalSnapshotIdentifier: { type: string }
                    dbName: { type: string }
                    username: { type: string }
                    autoGeneratePassword: { type: boolean }
                    passwordSecretRef:
                      type: object
                      required: [name, key]
                      properties:
                        name: { type: string }
                        key: { type: string }
                    dbSubnetGroupNameSelector:
                      type: object
                      properties:
                        matchControllerRef: { type: boolean }
                    parameterGroupNameSelector:
                      type: object
                      properties:
                        matchControllerRef: { type: boolean }
                    vpcSecurityGroupIdSelector:
                      type: object
                      properties:
                        matchControllerRef: { type: boolean }
                writeConnectionSecretToRef:
                  type: object
                  required: [name]
                  properties:
                    name: { type: string }
            status:
              type: object
              properties:
                atProvider:
                  type: object
                  properties:
                    address: { type: string }
                    engineVersionActual: { type: string }
                conditions:
                  type: array
                  items:
                    type: object
                    properties:
                      type: { type: string }
                      status: { type: string }
                      reason: { type: string }
                      lastTransitionTime: { type: string }
