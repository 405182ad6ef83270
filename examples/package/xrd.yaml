# This XRD defines a namespaced XR. For the other scopes, the module must set namespaces, as the
# starter modules do.
# - Cluster-scoped: set `scope: Cluster`, and remove `namespace` from xr.yaml.
# - With claims: set `apiVersion: apiextensions.crossplane.io/v1`, remove `scope`, and add
#   `claimNames: {kind: GreetingClaim, plural: greetingclaims}`. Use that kind in xr.yaml.
# The scope is immutable, and Crossplane can stall on a kind that is recreated with another scope,
# so use a new kind name.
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
