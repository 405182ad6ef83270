// The operator policy. A module gets no environment variable, credential, /tmp or egress unless a rule
// here permits it. This file does not restrict what modules compose or read: see docs/cedar-policy.md.

// Environment variables with these names. Their values come from a credential, which needs a rule too.
permit (principal, action == Action::"setEnv", resource)
when { ["LOG_LEVEL", "REGION"].containsAll(context.keys) };

// The step credential "cmdb", for composite resources and claims in the namespace "platform".
permit (principal, action == Action::"spendCredential", resource == Credential::"cmdb")
when { principal.namespace == "platform" };

// With --cosign-key, every OCI and HTTP module must be signed, except these: see docs/signatures.md.
// forbid (principal, action == Action::"requireSignature", resource in Repository::"ghcr.io/third-party");
