# Each XR names its module. The server accepts only a reference with a digest, so the demo writes
# out/xrs.yaml, a copy with the digests that `module push` printed.
apiVersion: example.crossplane.io/v1
kind: Greeting
metadata: { name: world, namespace: team-a }
spec:
  module: { ref: "registry.example.org/acme/greeter:v1" }
---
apiVersion: example.crossplane.io/v1
kind: Greeting
metadata: { name: other-repository, namespace: team-a }
spec:
  module: { ref: "registry.example.org/other/greeter:v1" }
---
apiVersion: example.crossplane.io/v1
kind: Greeting
metadata: { name: egress, namespace: team-a }
spec:
  module: { ref: "registry.example.org/acme/egress:v1" }
---
apiVersion: example.crossplane.io/v1
kind: Greeting
metadata: { name: loop, namespace: team-a }
spec:
  module: { ref: "registry.example.org/acme/loop:v1" }
---
apiVersion: example.crossplane.io/v1
kind: Greeting
metadata: { name: grow, namespace: team-a }
spec:
  module: { ref: "registry.example.org/acme/grow:v1" }
