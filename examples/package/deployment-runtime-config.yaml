# Generated from charts/function-wasm by `npm run examples`. See docs/install.md.
apiVersion: pkg.crossplane.io/v1beta1
kind: DeploymentRuntimeConfig
metadata:
  name: "function-wasm"
spec:
  deploymentTemplate:
    metadata:
      annotations:
        checksum/spec: "de3aba774042"
    spec:
      replicas: 2
      revisionHistoryLimit: 10
      # Required, but Crossplane fills it in.
      selector: {}
      template:
        spec:
          # The runtime never calls the Kubernetes API.
          automountServiceAccountToken: false
          securityContext:
            fsGroup: 2000
            runAsGroup: 2000
            runAsNonRoot: true
            runAsUser: 2000
            seccompProfile:
              type: RuntimeDefault
          topologySpreadConstraints:
            - labelSelector:
                matchLabels:
                  pkg.crossplane.io/function: function-wasm
              matchLabelKeys:
                - pod-template-hash
              maxSkew: 1
              topologyKey: kubernetes.io/hostname
              whenUnsatisfiable: ScheduleAnyway
          initContainers:
            # Derives a key that only the pods of this package revision share.
            - name: artifact-key
              image: "registry.example.org/function-wasm:v0.1.0"
              command:
                - /nodejs/bin/node
                - --eval
                - |
                  const key = "/artifact-key/artifact.key";
                  if (!fs.existsSync(key)) {
                    const [secret, revision] = [fs.readFileSync("/tls/tls.key"), process.env.REVISION];
                    if (secret.length === 0 || !revision) throw new Error("expected a TLS key and a package revision");
                    const bytes = Buffer.from(require("node:crypto").hkdfSync("sha256", secret, revision, "function-wasm artifact key", 32));
                    fs.writeFileSync(key + ".new", bytes, { mode: 0o600 });
                    fs.renameSync(key + ".new", key);
                  }
              env:
                - name: REVISION
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.labels['pkg.crossplane.io/revision']
              resources:
                limits:
                  ephemeral-storage: 7168Mi
                  memory: 4Gi
                requests:
                  cpu: 500m
                  ephemeral-storage: 7168Mi
                  memory: 512Mi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                    - ALL
                privileged: false
                readOnlyRootFilesystem: true
                runAsGroup: 2000
                runAsNonRoot: true
                runAsUser: 2000
              volumeMounts:
                - name: artifact-key
                  mountPath: /artifact-key
                # Crossplane adds this volume.
                - { name: tls-server-certs, mountPath: /tls, readOnly: true }
          containers:
            # Crossplane looks for this name, and adds the image, the TLS certificates and the ports.
            - name: package-runtime
              args:
                - --cache-dir=/cache
                - --max-cache-size=3584
                - --artifact-key-file=/artifact-key/artifact.key
                - --sandbox-policy-file=/policy/policy.cedar
                - --peer-address=:9444
                - --peers=function-wasm-peers.crossplane-system.svc:9444
                - --metrics-by-module
              # A pod that is short of CPU may take minutes to start, and must not fail its liveness probe.
              startupProbe:
                httpGet:
                  path: /livez
                  port: 8081
                periodSeconds: 1
                timeoutSeconds: 10
                failureThreshold: 600
              # The probes share the server's one thread with every call, so a busy pod responds late.
              readinessProbe:
                httpGet:
                  path: /readyz
                  port: 8081
                periodSeconds: 5
                timeoutSeconds: 10
              livenessProbe:
                httpGet:
                  path: /livez
                  port: 8081
                periodSeconds: 20
                timeoutSeconds: 20
                failureThreshold: 3
              # The runtime reads its memory limit only at startup.
              resizePolicy:
                - { resourceName: memory, restartPolicy: RestartContainer }
              resources:
                limits:
                  ephemeral-storage: 7168Mi
                  memory: 4Gi
                requests:
                  cpu: 500m
                  ephemeral-storage: 7168Mi
                  memory: 512Mi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                    - ALL
                privileged: false
                readOnlyRootFilesystem: true
                runAsGroup: 2000
                runAsNonRoot: true
                runAsUser: 2000
              volumeMounts:
                - { name: cache, mountPath: /cache }
                # Used when the cache is not writable.
                - { name: tmp, mountPath: /tmp }
                - name: artifact-key
                  mountPath: /artifact-key
                  readOnly: true
                - { name: policy, mountPath: /policy, readOnly: true }
          volumes:
            - name: cache
              emptyDir: { sizeLimit: "6Gi" }
            - name: artifact-key
              emptyDir: { medium: Memory, sizeLimit: 1Mi }
            - name: tmp
              emptyDir: { sizeLimit: 512Mi }
            - name: policy
              configMap: { name: function-wasm-policy }
