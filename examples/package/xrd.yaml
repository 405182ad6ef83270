# Defines the kind of xr.yaml. Requires Crossplane 2.0 or newer.
apiVersion: apiextensions.crossplane.io/v2
kind: CompositeResourceDefinition
metadata:
  name: greetings.example.crossplane.io
spec:
  scope: Namespaced
  group: example.crossplane.io
  names:
    kind: Greeting
    plural: greetings
  versions:
    - name: v1
      served: true
      referenceable: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            # Declare each spec and status field that the module reads or writes.
            spec:
              type: object
