# A quorum of three Redis servers for holdfast. kubernetes.md, beside this file, explains it.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: holdfast }
  ports: [{ name: redis, port: 6379 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
spec:
  replicas: 3
  serviceName: holdfast
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast }
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: holdfast }
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: redis
          image: redis:8
          command: [sh, /etc/holdfast/start.sh]
          ports: [{ name: redis, containerPort: 6379 }]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: { name: holdfast, key: password }
            - { name: MIN_UPTIME_S, value: "35" }
            - { name: QUARANTINE_TTL_MS, value: "" }
            - { name: SEEN_WITHIN_S, value: "2592000" }
          readinessProbe:
            exec:
              command: [sh, /etc/holdfast/ready.sh]
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: [{ name: scripts, mountPath: /etc/holdfast }]
      volumes: [{ name: scripts, configMap: { name: holdfast } }]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: holdfast
data:
  start.sh: |
    set -eu
    hash=$(printf %s "${REDISCLI_AUTH:?}" | sha256sum | cut -d ' ' -f 1)
    exec redis-server - <<CONFIG
    maxmemory 256mb
    maxmemory-policy noeviction
    timeout 0
    save ""
    protected-mode no
    user default off
    user holdfast on #$hash resetkeys resetchannels -@all ~* &holdfast:wake:* \
      +evalsha +eval +script|load +script|exists +info +time +get +mget +set +del +pttl \
      +hget +hmget +hset +hdel +hlen +hscan +publish +subscribe +unsubscribe \
      +client|setname +client|info +pubsub|channels +select +scan +ping
    CONFIG

  ready.sh: |
    reply=$(redis-cli --user holdfast --eval /etc/holdfast/ready.lua \
      holdfast:key:table holdfast:probe:ready , \
      "${MIN_UPTIME_S:-0}" "${QUARANTINE_TTL_MS:-}" "${SEEN_WITHIN_S:-2592000}" 2>&1)
    echo "$reply"
    [ "$reply" = ready ]

  ready.lua: |
    -- Whether this server votes for every client: the rule of `holdfast ok-to-stop`, for one server.
    local min_uptime_s, given_ttl_ms, seen_within_s = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
    if not min_uptime_s or not seen_within_s or (ARGV[2] ~= '' and not given_ttl_ms) then
      return 'MIN_UPTIME_S, QUARANTINE_TTL_MS and SEEN_WITHIN_S must be plain numbers'
    end
    local DEFAULT_MS, SETTLE_MS = 10000, 1000
    local info, time = redis.call('INFO'), redis.call('TIME')
    local now_ms = time[1] * 1000 + time[2] / 1000
    redis.call('SET', KEYS[2], '', 'PX', 1000) -- Fails on a full server, as a lock would.

    local head, mark, horizons, runs = unpack(redis.call('HMGET', KEYS[1],
      'holdfast:key:head', 'holdfast:key:mark', 'holdfast:key:horizon', 'holdfast:key:runs'))
    local process, date_us = string.match(head or '', '^1|[01]|([^|]+)|[^|]*|(%d+)|')
    if not process or not string.find(info, process, 1, true) then
      return 'no client has begun the quarantine: start one, or run holdfast ok-to-stop'
    end
    local ahead_ms = (mark or 0) / 1000 - now_ms -- A clock that was set back leaves the mark in the future.
    if ahead_ms > SETTLE_MS then return string.format('its fences are %d ms ahead of its clock', math.ceil(ahead_ms)) end
    if date_us == '0' then return 'ready' end -- Declared by `holdfast init`.

    local longest_ms = 0
    for ms, until_us, since_us in string.gmatch(horizons or '', '(%d+) (%d+) (%d+)') do
      if until_us / 1000 >= now_ms and since_us + 0 <= date_us + 0 then longest_ms = math.max(longest_ms, ms) end
    end
    for ms, ran_us in string.gmatch(runs or '', '(%d+) (%d+)') do
      if now_ms - ran_us / 1000 <= seen_within_s * 1000 then longest_ms = math.max(longest_ms, ms) end
    end
    -- A client dates a server just before it records its quarantine.
    longest_ms = math.max(longest_ms, given_ttl_ms or (longest_ms > 0 and 0 or DEFAULT_MS))

    local left_ms = date_us / 1000 + longest_ms + SETTLE_MS - now_ms
    if left_ms > 0 then return string.format('in quarantine for %d ms more', math.ceil(left_ms)) end
    if tonumber(string.match(info, 'uptime_in_seconds:(%d+)')) < min_uptime_s then
      return 'started too recently: a client may still have its old address'
    end
    return 'ready'
