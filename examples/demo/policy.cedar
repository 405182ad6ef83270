// The operator's part. It applies to every step: a module gets no egress, credential or /tmp unless
// a rule here permits it.

// Only modules of XRs in the namespace "platform" may send GET requests to this API.
permit (principal, action == Action::"grantEgress",
        resource == HostPattern::"api.example.org")
when { context.method == "GET" && principal.namespace == "platform" };
