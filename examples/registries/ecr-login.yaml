# Renews the Secret with the password for Amazon ECR. See docs/cloud-registries.md.
#
# The ServiceAccount needs the IAM policy AmazonEC2ContainerRegistryReadOnly, and permission to get,
# create and patch Secrets in its namespace. The image needs `aws` and `kubectl`. The pod passes Pod
# Security `restricted`. After you apply this file, run the job once:
#
#   kubectl create job --from=cronjob/registry-login first-login --namespace crossplane-system
apiVersion: batch/v1
kind: CronJob
metadata:
  name: registry-login
  namespace: crossplane-system
spec:
  schedule: "0 */6 * * *"
  jobTemplate:
    spec:
      template:
        spec:
          serviceAccountName: registry-login
          restartPolicy: OnFailure
          securityContext:
            runAsNonRoot: true
            runAsUser: 2000
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: login
              image: registry.example.org/aws-kubectl:1
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              env:
                - { name: HOME, value: /tmp }
              command: [sh, -ec]
              args:
                - |
                  password=$(aws ecr get-login-password --region eu-west-1)
                  kubectl create secret docker-registry registry \
                    --docker-server=123456789012.dkr.ecr.eu-west-1.amazonaws.com \
                    --docker-username=AWS --docker-password="$password" \
                    --dry-run=client --output=yaml | kubectl apply --filename=-
