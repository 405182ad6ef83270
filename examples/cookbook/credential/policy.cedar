permit (principal, action == Action::"spendCredential",
        resource == Credential::"cmdb");
permit (principal, action == Action::"grantEgress",
        resource == HostPattern::"127.0.0.1")
when { context.method == "GET" };

// Only for the stand-in: loopback addresses are blocked by default.
permit (principal, action == Action::"dialAddress", resource)
when { context.ip.isLoopback() };
