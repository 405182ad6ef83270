# A stand-in for Crossplane's CRD, with only the fields that this example uses.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: usages.protection.crossplane.io
spec:
  scope: Namespaced
  group: protection.crossplane.io
  names:
    kind: Usage
    plural: usages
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
              required: [of]
              properties:
                of:
                  type: object
                  properties:
                    apiVersion: { type: string }
                    kind: { type: string }
                    resourceSelector:
                      type: object
                      properties:
                        matchControllerRef: { type: boolean }
                by:
                  type: object
                  properties:
                    apiVersion: { type: string }
                    kind: { type: string }
                    resourceSelector:
                      type: object
                      properties:
                        matchControllerRef: { type: boolean }
                replayDeletion: { type: boolean }
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    properties:
                      type: { type: string }
                      status: { type: string }
                      reason: { type: string }
                      lastTransitionTime: { type: string }
