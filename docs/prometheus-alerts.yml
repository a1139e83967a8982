# Alerts on the metrics of holdfast/prometheus. What to do is in docs/observability.md, under the alert's name.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastQuorumAtRisk
        expr: |
          sum by (job) (max by (job, node) (holdfast_node_state{state="admitted"}) == bool 1)
            <= floor(count by (job) (max by (job, node) (holdfast_node_state)) / 2) + 1
          and count by (job) (max by (job, node) (holdfast_node_state)) > 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: If one more node fails, all locks stop
      - alert: HoldfastNoQuorum
        expr: sum by (job) (rate(holdfast_acquire_duration_seconds_count{outcome="unreachable"}[1m])) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No lock can be acquired, since too few nodes can vote
      - alert: HoldfastLeasesLost
        expr: sum by (job, cause) (increase(holdfast_losses_total{cause=~"expired|gone"}[5m])) > 0
        labels:
          severity: critical
        annotations:
          summary: Leases were lost while they were in use ({{ $labels.cause }})
      - alert: HoldfastLossToldLate
        expr: sum by (job) (increase(holdfast_loss_margin_seconds_bucket{le="0.0005"}[5m])) > 0
        labels:
          severity: critical
        annotations:
          summary: A holder was told of its lost lock too late
      - alert: HoldfastNodeQuarantined
        expr: max by (job, node) (holdfast_node_state{state="quarantined"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} lost its memory, and does not vote yet
      - alert: HoldfastNodeExcluded
        expr: max by (job, node) (holdfast_node_state{state="excluded"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} replies but may not vote; run holdfast doctor
      - alert: HoldfastClockSkew
        expr: max by (job, node) (abs(holdfast_node_clock_skew_seconds)) > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clock of node {{ $labels.node }} is {{ $value | humanizeDuration }} off
      - alert: HoldfastAcquireSlow
        expr: |
          histogram_quantile(0.99, sum by (job, le) (rate(holdfast_acquire_duration_seconds_bucket{outcome="acquired"}[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: One lock in a hundred takes longer than a second
      - alert: HoldfastValidityThin
        expr: |
          sum by (job) (rate(holdfast_release_margin_seconds_bucket{le="0.25"}[5m]))
            > 0.01 * sum by (job) (rate(holdfast_release_margin_seconds_count[5m]))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: More than one lock in a hundred is given back less than 250 ms before it ends
      - alert: HoldfastClockJumps
        expr: sum by (job, instance) (increase(holdfast_clock_jumps_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: The clocks of {{ $labels.instance }} jumped; its leases ended early
      - alert: HoldfastClockRate
        expr: max by (job, instance) (holdfast_clock_rate) > 1.01
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} runs more than 1 % slower than the clocks of the nodes; its locks end earlier
