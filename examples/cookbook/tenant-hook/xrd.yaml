apiVersion: apiextensions.crossplane.io/v2
kind: CompositeResourceDefinition
metadata: { name: apps.example.crossplane.io }
spec:
  scope: Namespaced
  group: example.crossplane.io
  names: { kind: App, plural: apps }
  versions:
    - name: v1
      served: true
      referenceable: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties:
                hook:
                  type: object
                  required: [ref]
                  properties:
                    ref: { type: string }
