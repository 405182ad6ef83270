{{- /* See "Admission policy" in docs/restricted-profile.md. */}}
{{- $v := include "function-wasm.values" . | fromJson }}
{{- if and $v.enabled (dig "enabled" (not (empty $v.moduleFromProfile)) $v.admissionPolicy) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "clusterScoped" true) | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: ["*"]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: ["*", "*/status"]
        scope: Namespaced
  matchConditions:
    # Every object of a hook has such a name.
    - name: generated-name
      expression: object.?metadata.?name.orValue("").matches("-[0-9a-f]{12}$")
  variables:
    - name: oldResourceName
      expression: >-
        oldObject == null ? "" :
        oldObject.metadata.?annotations[?"crossplane.io/composition-resource-name"].orValue("")
    - name: newResourceName
      expression: object.metadata.?annotations[?"crossplane.io/composition-resource-name"].orValue("")
    # Crossplane removes both labels just before it deletes an object.
    - name: belongsToClaim
      expression: >-
        variables.oldResourceName != "" &&
        (oldObject.metadata.?labels[?"crossplane.io/claim-namespace"].hasValue() ||
        !oldObject.metadata.?labels[?"crossplane.io/composite"].hasValue())
    # Crossplane, administrators and backup tools.
    - name: mayEditCompositions
      expression: authorizer.group("apiextensions.crossplane.io").resource("compositions").check("update").allowed()
    # Providers, the garbage collector and other controllers.
    - name: mayWriteInAllNamespaces
      expression: >-
        (oldObject == null ? ["create"] : ["update", "patch"]).exists(verb,
        authorizer.group(request.resource.group).resource(request.resource.resource)
        .subresource(request.?subResource.orValue("")).check(verb).allowed())
    # If Crossplane uses another ServiceAccount, every kind is protected.
    - name: isComposableKind
      expression: >-
        [authorizer.serviceAccount({{ $v.namespace | quote }}, "crossplane")].all(crossplane,
        !crossplane.group("apiextensions.crossplane.io").resource("compositions").check("update").allowed() ||
        crossplane.group(request.resource.group).resource(request.resource.resource)
        .namespace(request.namespace).check("patch").allowed())
  validations:
    # Crossplane applies the resource that this annotation names to the object, in the object's namespace.
    # Controllers are not exempt, because some write annotations that a tenant chooses.
    - expression: >-
        variables.newResourceName == variables.oldResourceName ||
        variables.mayEditCompositions || !variables.isComposableKind
      message: only Crossplane may set, change or remove the annotation crossplane.io/composition-resource-name
      reason: Forbidden
    # An XR can refer to a name before its object exists, and fails while another object has that name.
    - expression: >-
        oldObject != null ||
        variables.mayEditCompositions || variables.mayWriteInAllNamespaces || !variables.isComposableKind
      message: names that end in a hyphen and 12 hexadecimal digits are reserved for Crossplane; choose another name
      reason: Forbidden
    # Crossplane sends the whole object to every step of the pipeline.
    - expression: >-
        !variables.belongsToClaim ||
        variables.mayEditCompositions || variables.mayWriteInAllNamespaces || !variables.isComposableKind
      message: this object is composed for a claim; change the claim or its hook instead
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "clusterScoped" true) | nindent 2 }}
spec:
  policyName: {{ $v.name | quote }}
  validationActions: [Deny]
  {{- with $v.admissionPolicy.namespaceSelector }}
  matchResources:
    namespaceSelector:
      {{- toYaml . | nindent 6 }}
  {{- end }}
{{- end }}
