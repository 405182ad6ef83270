apiVersion: apiextensions.crossplane.io/v2
kind: CompositeResourceDefinition
metadata:
  name: databases.platform.example.org
spec:
  scope: Namespaced
  group: platform.example.org
  names:
    kind: Database
    plural: databases
  versions:
    - name: v1alpha1
      served: true
      referenceable: true
      schema:
        openAPIV3Schema:
          description: A PostgreSQL database on Amazon RDS.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [network, allowedCidrs]
              properties:
                version:
                  description: The major version of PostgreSQL.
                  type: string
                  enum: ["16", "17"]
                  default: "17"
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: version is immutable
                size:
                  description: >-
                    A large database also has a standby in another availability zone.
                    A change restarts the database immediately, which causes downtime.
                  type: string
                  enum: [small, medium, large]
                  default: small
                storageGB:
                  type: integer
                  minimum: 20
                  maximum: 65536
                  default: 20
                  x-kubernetes-validations:
                    - rule: self == oldSelf || self * 10 >= oldSelf * 11
                      message: storage cannot shrink, and must grow by at least 10%
                network:
                  type: object
                  required: [region, vpcId, subnetIds]
                  properties:
                    region: { type: string }
                    vpcId: { type: string }
                    subnetIds:
                      description: Subnets in at least two availability zones.
                      type: array
                      minItems: 2
                      items: { type: string }
                      x-kubernetes-list-type: set
                  x-kubernetes-validations:
                    - rule: self.region == oldSelf.region && self.vpcId == oldSelf.vpcId
                      message: region and vpcId are immutable
                allowedCidrs:
                  description: The IPv4 ranges that may connect.
                  type: array
                  maxItems: 20
                  items:
                    type: string
                    pattern: ^(\d{1,3}\.){3}\d{1,3}/\d{1,2}$
                  x-kubernetes-list-type: set
            status:
              type: object
              properties:
                host: { type: string }
                version:
                  description: The running version of PostgreSQL, such as 17.4.
                  type: string
                secretName:
                  description: The Secret with the keys host, port, username, password and url.
                  type: string
