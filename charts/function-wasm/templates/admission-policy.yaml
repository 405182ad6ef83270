{{- /* See "Admission policy" in docs/restricted-profile.md. */}}
{{- $v := include "function-wasm.values" . | fromJson }}
{{- if include "function-wasm.hasAdmissionPolicy" $v }}
{{- $kinds := $v.admissionPolicy.kinds }}
{{- $cause := "the function-wasm chart covers this kind in admissionPolicy.kinds" }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "clusterScoped" true) | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      {{- range $kinds }}
      {{- /* Rules select by plural, which follows from the kind only in the core group. */}}
      {{- $isCore := eq (dir .) "core" }}
      {{- $resource := "*" }}
      {{- if and $isCore (ne (base .) "*") }}
      {{- $resource = printf "%ss" (base . | lower | trimSuffix "s") }}
      {{- end }}
      - apiGroups: [{{ ternary "" (dir .) $isCore | quote }}]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [{{ quote $resource }}, {{ print $resource "/status" | quote }}]
        scope: Namespaced
      {{- end }}
  matchConditions:
    - name: covered-kind
      expression: >-
        [request.kind.kind.lowerAscii(), "*"].exists(kind,
        (request.kind.group == "" ? "core" : request.kind.group) + "/" + kind in {{ toJson $kinds | lower }})
    - name: not-a-system-namespace
      expression: >-
        !request.namespace.startsWith("kube-") && request.namespace != {{ quote $v.namespace }}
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
    # Each is a list of at most one UID.
    - name: oldController
      expression: >-
        oldObject == null ? [] :
        oldObject.metadata.?ownerReferences.orValue([]).filter(owner, owner.?controller.orValue(false)).map(owner, owner.uid)
    - name: newController
      expression: >-
        object.metadata.?ownerReferences.orValue([]).filter(owner, owner.?controller.orValue(false)).map(owner, owner.uid)
    # Crossplane removes both labels just before it deletes an object.
    - name: belongsToClaimHook
      expression: >-
        {{ toJson $v.admissionPolicy.namePrefixes }}.exists(prefix, variables.oldResourceName.startsWith(prefix)) &&
        (oldObject.metadata.?labels[?"crossplane.io/claim-namespace"].hasValue() ||
        !oldObject.metadata.?labels[?"crossplane.io/composite"].hasValue())
    # Other changes do not matter with the last finalizer, because the object is then removed.
    - name: removesFinalizer
      expression: >-
        oldObject != null && has(oldObject.metadata.deletionTimestamp) &&
        size(object.metadata.?finalizers.orValue([])) < size(oldObject.metadata.?finalizers.orValue([])) &&
        (size(object.metadata.?finalizers.orValue([])) == 0 ||
        dyn(object).all(field, field == "metadata" || dyn(object)[?field] == dyn(oldObject)[?field]) &&
        object.metadata.?labels == oldObject.metadata.?labels &&
        object.metadata.?annotations == oldObject.metadata.?annotations &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences)
    # Crossplane, administrators and backup tools. The garbage collector may update every kind, but create none.
    - name: mayCreateCompositions
      expression: authorizer.group("apiextensions.crossplane.io").resource("compositions").check("create").allowed()
    # Providers, the garbage collector and other controllers.
    - name: mayWriteInAllNamespaces
      expression: >-
        (oldObject == null ? ["create"] : ["update", "patch"]).exists(verb,
        authorizer.group(request.resource.group).resource(request.resource.resource)
        .subresource(request.?subResource.orValue("")).check(verb).allowed())
  validations:
    # Crossplane applies the resource that this annotation names to the object, in the object's namespace.
    # Some controllers write annotations that a tenant chooses, so they may set it only on a new object
    # that has a controller reference. Crossplane ignores such an object.
    - expression: >-
        variables.newResourceName == variables.oldResourceName || variables.mayCreateCompositions ||
        oldObject == null && size(variables.newController) > 0 && variables.mayWriteInAllNamespaces
      message: only Crossplane may set, change or remove the annotation crossplane.io/composition-resource-name ({{ $cause }})
      reason: Forbidden
    # An XR accepts an object without a controller as its own, and a tenant can make a second XR create an
    # object with any name. The garbage collector is not exempt, because it orphans objects for a tenant.
    - expression: >-
        variables.oldResourceName == "" || size(variables.oldController) == 0 ||
        variables.newController == variables.oldController ||
        variables.removesFinalizer || variables.mayCreateCompositions
      message: only Crossplane or an administrator may orphan a composed object or change its controller ({{ $cause }})
      reason: Forbidden
    # An XR can refer to a name before its object exists, and fails while another object has that name.
    - expression: oldObject != null || variables.mayCreateCompositions || variables.mayWriteInAllNamespaces
      message: names that end in a hyphen and 12 hexadecimal digits are reserved for Crossplane; choose another name ({{ $cause }})
      reason: Forbidden
    # Crossplane sends the whole object to every step of the pipeline.
    - expression: >-
        !variables.belongsToClaimHook || variables.removesFinalizer ||
        variables.mayCreateCompositions || variables.mayWriteInAllNamespaces
      message: this object is composed for a claim by its hook; change the claim or its hook instead ({{ $cause }}, and this resource name in admissionPolicy.namePrefixes)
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
