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
      +evalsha +eval +script|load +script|exists +info +time +get +mget +set +del +pexpire +pttl \
      +zadd +zrem +zrank +zcard +zpopmin +publish +subscribe +unsubscribe +client|setname +select \
      +zscore +zrange +zcount +zremrangebyscore +pubsub|numsub \
      +scan +dbsize +client|id +client|tracking +ping &__redis__:invalidate
    CONFIG

  ready.sh: |
    reply=$(redis-cli --user holdfast --eval /etc/holdfast/ready.lua \
      holdfast:node 'holdfast:node:{lists}' holdfast:probe:ready , \
      "${MIN_UPTIME_S:-0}" "${QUARANTINE_TTL_MS:-}" "${SEEN_WITHIN_S:-2592000}" 2>&1)
    echo "$reply"
    [ "$reply" = ready ]

  ready.lua: |
    -- Whether this server votes for every client: the rule of `holdfast ok-to-stop`, for one server.
    local min_uptime_s, given_ttl_ms, seen_within_s = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
    if not min_uptime_s or not seen_within_s or (ARGV[2] ~= '' and not given_ttl_ms) then
      return 'MIN_UPTIME_S, QUARANTINE_TTL_MS and SEEN_WITHIN_S must be plain numbers'
    end
    local DAY_MS, SETTLE_MS = 86400000, 1000
    local info, time = redis.call('INFO', 'server'), redis.call('TIME')
    local now_ms = time[1] * 1000 + time[2] / 1000
    redis.call('SET', KEYS[3], '', 'PX', 1000) -- Fails on a full server, as a lock would.

    local marker = {}
    for field in string.gmatch((redis.call('GET', KEYS[1]) or '') .. '|', '([^|]*)|') do
      marker[#marker + 1] = field
    end
    if #marker ~= 14 or string.sub(marker[3], 1, 40) ~= string.match(info, 'run_id:(%x+)') then
      return 'no client has begun the quarantine: start one, or run holdfast ok-to-stop'
    end
    local incarnation, since_ms, declared = marker[3], marker[5] / 1000, marker[6]
    local options, forgot_ms = marker[13], tonumber(marker[14])
    local ahead_ms = marker[7] / 1000 - now_ms -- A clock that was set back leaves the floor in the future.
    if ahead_ms > SETTLE_MS then return string.format('its fences are %d ms ahead of its clock', math.ceil(ahead_ms)) end
    if declared == 'init' then return 'ready' end
    local record = redis.call('GET', KEYS[2])
    if not record and options ~= '' and not given_ttl_ms then
      return 'no client has recorded its quarantine: run holdfast ok-to-stop, or set QUARANTINE_TTL_MS'
    end
    record = record or ''

    local longest_ms = 0
    local function count(guard, window_ms, ttl_ms, max_ttl_ms)
      if guard == 'trust' and declared ~= '' then return end
      local unknown_ms = guard == 'strict' and tonumber(max_ttl_ms) < 2 ^ 52 and math.min(max_ttl_ms, DAY_MS) or 0
      ttl_ms = math.max(math.min(ttl_ms, DAY_MS), forgot_ms or unknown_ms)
      longest_ms = math.max(longest_ms, math.ceil(ttl_ms * 1.01) + 2 * window_ms)
    end
    local function count_words(words)
      local guard, window_ms, ttl_ms, nodes = string.match(words,
        '^restartGuard=(%S+) clockWindowMs=([%d.]+) quarantineTtlMs=(%d+) nodes=(%d+)')
      if guard and nodes ~= '1' then count(guard, window_ms, ttl_ms, string.match(words, 'maxTtlMs=(%d+)') or ttl_ms) end
    end
    local function is_seen(last_us) return now_ms - last_us / 1000 <= seen_within_s * 1000 end

    for kind, text, value in string.gmatch(record, '%["(%a+)","([^"]*)"%]\t(%d+)') do
      if kind == 'quarantine' and text == incarnation then longest_ms = math.max(longest_ms, value) end
      if is_seen(value) and (kind == 'guard' or (kind == 'guess' and not given_ttl_ms)) then count_words(text) end
    end
    -- A client that exits at once may leave only a marker.
    if given_ttl_ms then
      count('strict', 100, given_ttl_ms, given_ttl_ms)
    else
      if not string.find(record, '["guard","' .. options .. ' ', 1, true) then count_words(options) end
    end

    local left_ms = longest_ms > 0 and since_ms + longest_ms + SETTLE_MS - now_ms or 0
    if left_ms > 0 then return string.format('in quarantine for %d ms more', math.ceil(left_ms)) end
    if tonumber(string.match(info, 'uptime_in_seconds:(%d+)')) < min_uptime_s then
      return 'started too recently: a client may still have its old address'
    end
    return 'ready'
