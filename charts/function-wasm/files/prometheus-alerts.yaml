# Alert rules for Prometheus (`rule_files`); for the Prometheus operator, put `groups` under `spec` of a
# PrometheusRule. The numbers are where to begin: a function that serves experiments may fail more often.
# Where a burst is normal, as in a rollout, `for` is longer than the range: a burst stays in the range
# for its whole length.
groups:
  - name: function-wasm
    rules:
      - alert: FunctionWasmAbsent
        expr: absent(function_wasm_module_runs_in_flight)
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: No metrics of function-wasm
          description: Prometheus has scraped no function-wasm for ten minutes. Composite resources whose Compositions use it are not reconciled.
          runbook: docs/metrics.md#functionwasmabsent

      - alert: FunctionWasmRequestsFail
        expr: |
          sum by (job) (rate(function_wasm_module_requests_total{outcome="error"}[5m]))
            / sum by (job) (rate(function_wasm_module_requests_total[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Requests of {{ $labels.job }} fail
          description: "{{ $value | humanizePercentage }} of the requests got no answer from their module: it could not be had, or its run failed."
          runbook: docs/metrics.md#functionwasmrequestsfail

      - alert: FunctionWasmRequestsRefused
        expr: |
          sum by (job) (rate(function_wasm_module_requests_total{outcome="refused"}[10m]))
            / sum by (job) (rate(function_wasm_module_requests_total[10m])) > 0.2
        for: 30m
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.job }} refuses requests"
          description: "{{ $value | humanizePercentage }} of the requests are refused: by their Input, a policy or a limit."
          runbook: docs/metrics.md#functionwasmrequestsrefused

      - alert: FunctionWasmRunsTimeOut
        expr: |
          sum by (job) (rate(function_wasm_module_run_duration_seconds_count{outcome="timeout"}[5m]))
            / sum by (job) (rate(function_wasm_module_run_duration_seconds_count[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Runs of {{ $labels.job }} are cut
          description: "{{ $value | humanizePercentage }} of the runs did not end in time."
          runbook: docs/metrics.md#functionwasmrunstimeout

      - alert: FunctionWasmRunsWait
        expr: |
          histogram_quantile(0.99,
            sum by (job, le) (rate(function_wasm_module_queue_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Runs of {{ $labels.job }} wait for a slot or memory
          description: One run in a hundred waits longer than {{ $value | humanizeDuration }}.
          runbook: docs/metrics.md#functionwasmrunswait

      - alert: FunctionWasmRunMemoryExhausted
        expr: sum by (job) (increase(function_wasm_module_memory_denials_total{reason="pool"}[15m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Runs of {{ $labels.job }} get no memory
          description: "{{ $value | humanize }} runs in 15 minutes waited for --max-total-run-memory until their deadlines."
          runbook: docs/metrics.md#functionwasmrunmemoryexhausted

      - alert: FunctionWasmTenantThrottled
        expr: sum by (job, reason) (increase(function_wasm_throttled_total[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} throttles a tenant"
          description: "Calls have been refused for 15 minutes ({{ $labels.reason }}). The log names the tenant."
          runbook: docs/metrics.md#functionwasmtenantthrottled

      - alert: FunctionWasmTagsUnanswered
        expr: sum by (job) (rate(function_wasm_module_tag_resolutions_total{source="pointer"}[10m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} asks for tags in vain"
          description: A registry has not answered for half an hour. Its tags lead to the digests they last had.
          runbook: docs/metrics.md#functionwasmtagsunanswered

      - alert: FunctionWasmCacheTampered
        expr: sum by (job) (increase(function_wasm_module_cache_events_total{cache="blob",event="stale"}[1h])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The cache of {{ $labels.job }} was damaged
          description: "Files that were not what their names say: {{ $value | humanize }} in an hour. None of them was used."
          runbook: docs/metrics.md#functionwasmcachetampered

      - alert: FunctionWasmPolicyNotReloaded
        expr: min by (job) (function_wasm_policy_last_reload_successful) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} cannot read its operator policy"
          description: The operator policy was changed to something that cannot be used. The last good one is still in force.
          runbook: docs/metrics.md#functionwasmpolicynotreloaded

      - alert: FunctionWasmTrustNotReloaded
        expr: min by (job, file) (function_wasm_trust_last_reload_successful) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has not applied a change to {{ $labels.file }}"
          description: A file of keys, CAs or registry logins has changed, but a pod still uses the previous version. A removed entry is still trusted.
          runbook: docs/metrics.md#functionwasmtrustnotreloaded

      - alert: FunctionWasmSignedManifestsRefused
        expr: sum by (job, state) (function_wasm_signed_manifests{state=~"refused|unusable"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has signed module manifests that are {{ $labels.state }}"
          description: A module may be missing, or an old one still run. The log says which file it is, and why.
          runbook: docs/metrics.md#functionwasmsignedmanifestsrefused

      - alert: FunctionWasmCertificatesNotReloaded
        expr: min by (job) (function_wasm_certificate_last_reload_successful) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} cannot read its certificates"
          description: The certificates were changed to a set that cannot be used. The last good one is still in use, until it expires.
          runbook: docs/metrics.md#functionwasmcertificatesnotreloaded

      - alert: FunctionWasmClientsRefused
        expr: |
          sum by (job, reason) (
            increase(function_wasm_clients_refused_total{reason=~"untrusted|expired|not-for-clients|distrusts-us"}[10m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} refuses clients"
          description: "{{ $value | humanize }} connections in ten minutes failed over certificates ({{ $labels.reason }}). Where they are Crossplane's, no call gets here."
          runbook: docs/metrics.md#functionwasmclientsrefused

      - alert: FunctionWasmEventLoopBlocked
        expr: |
          nodejs_eventloop_lag_p99_seconds > 0.25
            and on (job, instance) function_wasm_module_runs_in_flight
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is slow to read and answer"
          description: The event loop is {{ $value | humanizeDuration }} late, or more, once in a hundred times.
          runbook: docs/metrics.md#functionwasmeventloopblocked

      - alert: FunctionWasmFileDescriptorsExhausted
        expr: |
          process_open_fds / process_max_fds > 0.8
            and on (job, instance) function_wasm_module_runs_in_flight
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} runs out of file descriptors"
          description: "{{ $value | humanizePercentage }} of the file descriptors it may have are open."
          runbook: docs/metrics.md#functionwasmfiledescriptorsexhausted
