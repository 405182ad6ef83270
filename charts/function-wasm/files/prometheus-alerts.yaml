# Alert rules for Prometheus (`rule_files`); for the Prometheus operator, put `groups` under `spec` of a
# PrometheusRule. The chart replaces the job matcher with that of its own PodMonitor: do the same if you
# have several installations. It also adds the label `namespace`, which an AlertmanagerConfig routes by.
# The thresholds are starting points.
# Where a burst is normal, as in a rollout, `for` is longer than the range: a burst stays in the range
# for its whole length.
groups:
  - name: function-wasm
    rules:
      - alert: FunctionWasmAbsent
        expr: absent(function_wasm_module_runs_in_flight{job=~".+"})
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: No metrics from function-wasm {{ $labels.job }}
          description: Prometheus has scraped no pod for ten minutes. If none is running, the composite resources that use it are not reconciled.
          runbook: docs/metrics.md#functionwasmabsent

      # A restart changes a pod's start time, whereas a rollout creates new series. Prometheus may never see
      # a process that lives for seconds, so the part after `or` finds a pod that fails most scrapes.
      # It allows for the ten minutes of the startup probe, and ignores pods that are new or gone.
      # It also ignores a dead node, whose scrapes time out: a live node refuses the connection immediately.
      - alert: FunctionWasmPodsRestart
        expr: |
          count by (job) (
            changes(process_start_time_seconds{job=~".+"}[30m]) >= 2
            or (
              avg_over_time(up{job=~".+"}[15m]) < 0.25 and up{job=~".+"} offset 15m and up{job=~".+"}
              and quantile_over_time(0.5, scrape_duration_seconds{job=~".+"}[15m]) < 1
            )
          )
          and on (job) last_over_time(function_wasm_build_info{job=~".+"}[2h])
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Pods of {{ $labels.job }} keep restarting
          description: "Pods that restarted twice in 30 minutes, or failed most scrapes for 15 minutes: {{ $value }}. If an XR stops them, Crossplane sends it again after each restart."
          runbook: docs/metrics.md#functionwasmpodsrestart

      # A pod exports a module's series only after its first call. increase() would miss the calls before
      # the first scrape, so a new series counts with its whole value. That excludes an old process that
      # was not scraped five minutes ago, because all of its series look new after a gap in scraping.
      # A pod may also remove an idle module's series and soon create them again. So a series counts with
      # its whole value, too, if a successful scrape of the last five minutes lacked it.
      - record: job_module_outcome:function_wasm_calls:increase5m
        expr: |
          sum by (job, module, outcome) (
            (
              function_wasm_module_requests_by_module_total{job=~".+",owner="platform"}
                unless last_over_time(function_wasm_module_requests_by_module_total{job=~".+",owner="platform"}[10m] offset 5m)
                unless on (job, instance) (
                  time() - process_start_time_seconds{job=~".+"} > 600
                    unless process_start_time_seconds{job=~".+"} offset 5m
                )
            )
            or (
              function_wasm_module_requests_by_module_total{job=~".+",owner="platform"}
                and count_over_time(function_wasm_module_requests_by_module_total{job=~".+",owner="platform"}[5m])
                  < ignoring (module, owner, outcome) group_left () count_over_time(process_start_time_seconds{job=~".+"}[5m])
            )
            or increase(function_wasm_module_requests_by_module_total{job=~".+",owner="platform"}[5m])
          )

      - record: job_module:function_wasm_failures:increase5m
        expr: sum by (job, module) (job_module_outcome:function_wasm_calls:increase5m{job=~".+",outcome=~"error|fatal|refused"})

      # Absent while the module gets no calls.
      - record: job_module:function_wasm_failures:ratio5m
        expr: |
          job_module:function_wasm_failures:increase5m{job=~".+"}
            / (sum by (job, module) (job_module_outcome:function_wasm_calls:increase5m{job=~".+"}) > 0)

      # A reconcile ends at its first failure, so with four calls per reconcile only 25% of them fail.
      # With its retries, one bad Operation among twenty causes 21%, and one bad XR 10% at the default TTL.
      # Crossplane retries a failing XR every 30 s, and may call a healthy one only once per response TTL. One
      # bad XR therefore raises the alert if its module has up to eight XRs at a TTL of one minute, or up to
      # 36 at five minutes.
      # `for` outlasts a cold start, during which calls fail until their module is compiled.
      #
      # The part after `or` keeps the alert active between the runs of a schedule. It requires that:
      # 1. The latest run failed. The ratio's first and last minute are skipped, because replicas are
      #    scraped at different times, so those may cover only a part of the run.
      # 2. There were two separate periods of failures.
      # 3. Five calls failed within five minutes, like an Operation's five attempts, or no call succeeded.
      #    Five is an Operation's default `retryLimit`.
      # A failed call counts even if its retry succeeds. So a rarely called module also raises the alert after
      # two bursts of five failures within about two hours, such as two cold starts that outlast Crossplane's
      # deadline.
      - alert: FunctionWasmModuleFails
        expr: |
          job_module:function_wasm_failures:ratio5m{job=~".+"} > 0.22
          or (
            last_over_time((
              job_module:function_wasm_failures:ratio5m{job=~".+"} offset 1m
                and job_module:function_wasm_failures:ratio5m{job=~".+"} offset 2m
                and job_module:function_wasm_failures:ratio5m{job=~".+"}
            )[70m:1m]) > 0.22
            and resets((job_module:function_wasm_failures:increase5m{job=~".+"} > bool 0)[140m:1m]) >= 2
            and (
              max_over_time(job_module:function_wasm_failures:increase5m{job=~".+"}[70m]) >= 5
                or min_over_time(job_module:function_wasm_failures:ratio5m{job=~".+"}[70m]) == 1
            )
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Module {{ $labels.module }} fails in {{ $labels.job }}
          description: "{{ $value | humanizePercentage }} of the latest calls of {{ $labels.module }} ended in a fatal result. Each fails the reconcile of a composite resource or an Operation."
          runbook: docs/metrics.md#functionwasmmodulefails

      # The second ratio applies only without --metrics-by-module, and includes tenants' calls.
      - alert: FunctionWasmFatalResults
        expr: |
          (
            sum by (job) (rate(function_wasm_module_requests_by_module_total{job=~".+",owner="platform",outcome="fatal"}[5m]))
              / sum by (job) (rate(function_wasm_module_requests_by_module_total{job=~".+",owner="platform"}[5m]))
            or
            sum by (job) (rate(function_wasm_module_requests_total{job=~".+",outcome="fatal"}[5m]))
              / sum by (job) (rate(function_wasm_module_requests_total{job=~".+"}[5m]))
          ) > 1 / 3
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Modules of {{ $labels.job }} return fatal results
          description: "{{ $value | humanizePercentage }} of the calls end in a module's own fatal result."
          runbook: docs/metrics.md#functionwasmfatalresults

      - alert: FunctionWasmRequestsFail
        expr: |
          sum by (job) (rate(function_wasm_module_requests_total{job=~".+",outcome="error"}[5m]))
            / sum by (job) (rate(function_wasm_module_requests_total{job=~".+"}[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Requests of {{ $labels.job }} fail
          description: "{{ $value | humanizePercentage }} of the requests failed, because their module could not be loaded or its run failed."
          runbook: docs/metrics.md#functionwasmrequestsfail

      - alert: FunctionWasmRequestsRefused
        expr: |
          sum by (job) (rate(function_wasm_module_requests_total{job=~".+",outcome="refused"}[10m]))
            / sum by (job) (rate(function_wasm_module_requests_total{job=~".+"}[10m])) > 0.2
        for: 30m
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.job }} refuses requests"
          description: "{{ $value | humanizePercentage }} of the requests are refused: by their Input, a policy or a limit."
          runbook: docs/metrics.md#functionwasmrequestsrefused

      - alert: FunctionWasmRunsTimeOut
        expr: |
          sum by (job) (rate(function_wasm_module_run_duration_seconds_count{job=~".+",outcome="timeout"}[5m]))
            / sum by (job) (rate(function_wasm_module_run_duration_seconds_count{job=~".+"}[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Runs of {{ $labels.job }} time out
          description: "{{ $value | humanizePercentage }} of the runs exceeded their timeout or deadline."
          runbook: docs/metrics.md#functionwasmrunstimeout

      - alert: FunctionWasmRunsWait
        expr: |
          histogram_quantile(0.99,
            sum by (job, le) (rate(function_wasm_module_queue_duration_seconds_bucket{job=~".+"}[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Runs of {{ $labels.job }} wait for a slot or memory
          description: The 99th percentile of queue time is {{ $value | humanizeDuration }}.
          runbook: docs/metrics.md#functionwasmrunswait

      - alert: FunctionWasmRunMemoryExhausted
        expr: sum by (job) (increase(function_wasm_module_memory_denials_total{job=~".+",reason="pool"}[15m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Runs of {{ $labels.job }} get no memory
          description: "{{ $value | humanize }} runs in 15 minutes waited for --max-total-run-memory until their deadlines."
          runbook: docs/metrics.md#functionwasmrunmemoryexhausted

      - alert: FunctionWasmTenantThrottled
        expr: sum by (job, reason) (increase(function_wasm_throttled_total{job=~".+"}[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} throttles a tenant"
          description: "Calls have been refused for 15 minutes ({{ $labels.reason }}). The log names the tenant."
          runbook: docs/metrics.md#functionwasmtenantthrottled

      - alert: FunctionWasmTagsUnanswered
        expr: sum by (job) (rate(function_wasm_registry_fallbacks_total{job=~".+"}[10m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} cannot reach a registry"
          description: Cached modules still run, but nothing new can be pulled from that registry. Do not restart the pods.
          runbook: docs/metrics.md#functionwasmtagsunanswered

      - alert: FunctionWasmCacheTampered
        expr: sum by (job) (increase(function_wasm_module_cache_events_total{job=~".+",cache="blob",event="stale"}[1h])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The cache of {{ $labels.job }} was damaged
          description: "Files that did not match their digest: {{ $value | humanize }} in an hour. None of them was used."
          runbook: docs/metrics.md#functionwasmcachetampered

      - alert: FunctionWasmPolicyNotReloaded
        expr: min by (job) (function_wasm_policy_last_reload_successful{job=~".+"}) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} cannot read its operator policy"
          description: The operator policy is invalid or empty. Running pods keep the previous one. Do not restart them, because new pods cannot start with an invalid policy. If the file is empty, restore it, or write `// No grants.` Check a fix with `function-wasm validate composition.yaml --sandbox-policy-file policy.cedar`.
          runbook: docs/metrics.md#functionwasmpolicynotreloaded

      - alert: FunctionWasmTrustNotReloaded
        expr: min by (job, file) (function_wasm_trust_last_reload_successful{job=~".+"}) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has not applied a change to {{ $labels.file }}"
          description: A pod still uses the previous version of its keys, CAs or registry logins, or it may run unsigned modules because it started without signature keys.
          runbook: docs/metrics.md#functionwasmtrustnotreloaded

      - alert: FunctionWasmSignedManifestsRefused
        expr: sum by (job, state) (function_wasm_signed_manifests{job=~".+",state=~"refused|unusable"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has signed module manifests that are {{ $labels.state }}"
          description: A module may be missing, or an old one may still run. The log says which file it is, and why.
          runbook: docs/metrics.md#functionwasmsignedmanifestsrefused

      - alert: FunctionWasmCertificatesNotReloaded
        expr: min by (job) (function_wasm_certificate_last_reload_successful{job=~".+"}) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} cannot read its certificates"
          description: The new certificates are invalid. Running pods keep the previous ones until they expire, but new pods cannot start.
          runbook: docs/metrics.md#functionwasmcertificatesnotreloaded

      - alert: FunctionWasmClientsRefused
        expr: |
          sum by (job, reason) (
            increase(function_wasm_clients_refused_total{job=~".+",reason=~"untrusted|expired|not-for-clients|distrusts-us"}[10m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} refuses clients"
          description: "{{ $value | humanize }} connections in ten minutes failed certificate verification ({{ $labels.reason }}). If the client is Crossplane, all of its calls fail."
          runbook: docs/metrics.md#functionwasmclientsrefused

      - alert: FunctionWasmEventLoopBlocked
        expr: |
          nodejs_eventloop_lag_p99_seconds{job=~".+"} > 0.25
            and on (job, instance) function_wasm_module_runs_in_flight{job=~".+"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has high event loop lag"
          description: The 99th percentile of event loop lag is {{ $value | humanizeDuration }}.
          runbook: docs/metrics.md#functionwasmeventloopblocked

      - alert: FunctionWasmFileDescriptorsExhausted
        expr: |
          process_open_fds{job=~".+"} / process_max_fds{job=~".+"} > 0.8
            and on (job, instance) function_wasm_module_runs_in_flight{job=~".+"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} runs out of file descriptors"
          description: "{{ $value | humanizePercentage }} of the file descriptor limit is in use."
          runbook: docs/metrics.md#functionwasmfiledescriptorsexhausted
