/**
 * What the Lua scripts do with times, on their general and their fast paths, for one key. The node's clock may show anything.
 * A `key` has a `lock` or none, the `end` in its record, and a `fence`.
 */
import type { Model } from "./terms.ts";

const lua = (name: string) => `node/lua/${name}.lua`;
const VOTE = { ARGV: "voteArguments", "read_time_us()": "1000 * now", is_marker_known: "isMarkerKnown" };
/** Every module of VOTE has these. */
const CALL = { ARGV: "voteArguments", call: "voteCall" };
const STORE = {
  ...CALL,
  "store.holder_of": "() => holderOf(key)",
  "store.fence_of": "() => 1000 * key.fence",
};

export const NODES: Model = {
  title: "Nodes",
  definitions: {
    key: "{ lock: hasLock && 'alice', end: keyEnd, fence: keyFence }",

    // What the client sends, and what VOTE makes of it.
    marker: "{ sinceUs: 1000 * since, declared: isDeclared && 'init', floor: 1000 * floor }",
    knownNode: {
      file: "node/marker-text.ts",
      in: "knownNode",
      where: { marker: "marker", terms: "{ silenceMs: quarantine }" },
    },
    leadMs: { file: "clock/validity.ts", in: "leadMs", where: { clockWindowMs: "W" } },
    callHead: {
      file: "node/wire/script-codec.ts",
      in: "callHead",
      argument: ["wireOfFields", 1],
      where: {
        known: "knownNode",
        terms: "{ ...options, leadMs, silenceMs: quarantine }",
        usualTtlMs: "usualTtl",
      },
    },
    voteArguments: "{ ...callHead, tauUs: 1000 * tau }",
    voteCall: {
      file: lua("vote"),
      assigns: "call",
      where: VOTE,
    },
    takesFastPath: {
      file: lua("vote"),
      assigns: "may_grant",
      where: VOTE,
    },

    // N2
    readAdmission: {
      file: lua("marker"),
      in: "read_admission",
      where: {
        ...CALL,
        marker: "{ since_us: marker.sinceUs, declared: marker.declared, floor: marker.floor }",
        "marker.incarnation ~= known_incarnation": "false",
        "call.now_us > ARGV[CALL.provenUntilUs] + 0": "false",
        "marker.declared ~= 'init'": "!isDeclared",
      },
    },
    "runs(operation)": {
      file: lua("vote"),
      in: "run_request",
      where: {
        ...CALL,
        operation: "operation",
        "load_module('marker').read_admission(call)": "readAdmission",
        "load_module('acquire')": "() => 'done'",
        "load_module('extend')": "() => 'done'",
      },
    },

    // N4 to N8
    "holderOf(key)": {
      file: lua("store"),
      in: "holder_of",
      where: {
        ...CALL,
        key: "key",
        "string.match(key.record or '', '^(%d+) (%d+) ()')": "[1000 * key.fence, key.end, 1]",
        "string.sub(key.record, holder_position) ~= key.lock": "false",
      },
    },
    /** The key's last holder was a writer. */
    readersView: {
      file: lua("readers"),
      in: "view",
      where: {
        ...STORE,
        score: "undefined",
        "type(score) == 'table'": "false",
        "stored_bound_of(key)": "undefined",
      },
    },
    acquireGrants: {
      file: lua("acquire"),
      in: "acquire",
      reaches: "take_keys(",
      where: {
        ...STORE,
        "call.admission.floor": "marker.floor",
        keys: "[key]",
        "keys[position]": "{ is_shared: isReader }",
        "load_module('readers')": "{ view: () => readersView }",
        holder: "'bob'",
        proposal_text: "1000 * proposal",
        waiter: "isWaiting && 'the waiter'",
        "load_module('queue').yields(call, key, waiter, since_us)": "isYielding",
        from: "'an earlier holder in this process'",
        "fence == proposal": "false",
      },
    },
    fastAcquireGrants: {
      file: lua("fast-acquire"),
      in: "fast_acquire",
      reaches: "redis.pcall('SET', KEYS[index], holder",
      where: {
        ...CALL,
        is_plain: "true",
        "values[index]": "key.lock",
        old_record: "true",
        "tonumber(string.sub(old_record, 1, FENCE_DIGITS))": "1000 * key.fence",
        proposal_text: "1000 * proposal",
        proposal_max: "voteCall.proposal_max",
      },
    },
    isGranted: "acquireGrants || (takesFastPath && fastAcquireGrants)",

    // J7
    reservationRaisesFence: {
      file: lua("release"),
      in: "release_key",
      reaches: "raise_fence(",
      where: reservation(),
    },
    reservationFence: {
      file: lua("release"),
      in: "release_key",
      argument: ["raise_fence", 2],
      where: reservation(),
    },
    reserves: {
      file: lua("release"),
      in: "release_key",
      reaches: "store.set(key, 'lock', reservation",
      where: reservation(),
    },

    // E1, E3, N10
    extensionGrants: {
      file: lua("extend"),
      in: "extend",
      reaches: "extend_key(",
      where: { ...STORE, "keys[position]": "{ is_shared: false }", holder: "'alice'" },
    },
    fastExtensionGrants: {
      file: lua("fast-extend"),
      in: "fast_extend",
      reaches: "redis.pcall('PEXPIRE'",
      where: fastExtension(),
    },
    fastExtensionEnd: {
      file: lua("fast-extend"),
      in: "fast_extend",
      assigns: "end_text",
      where: fastExtension(),
    },
    ttl: "hasOwnTtl ? requestTtl : usualTtl",
    timesFor: {
      file: lua("store"),
      in: "times_for",
      where: { ...CALL, ttl_ms: "hasOwnTtl ? requestTtl : undefined" },
    },
    fastAcquireEnd: {
      file: lua("fast-acquire"),
      in: "fast_acquire",
      assigns: "end_text",
      where: { ...CALL, now_ms: "voteCall.now_ms" },
    },
    readerEnd: {
      file: lua("readers"),
      in: "add_to_all",
      assigns: "end_text",
      where: { ...CALL, ttl_ms: "hasOwnTtl ? requestTtl : undefined" },
    },
    extendedEnd: {
      file: lua("extend"),
      in: "extend_key",
      reaches: "store.set(key, 'record'",
      variable: "end_text",
      where: {
        ...CALL,
        own_ttl_ms: "hasOwnTtl ? requestTtl : undefined",
        old_end_ms: "key.end",
        "store.times_for(call, own_ttl_ms)": "timesFor",
        longer_ttl_ms: "hasLongerExpiry",
      },
    },
    extendedReaderEnd: {
      file: lua("readers"),
      in: "extend",
      argument: ["integer_text", 0],
      where: { ...STORE, was_writer: "isWriter", "score_of(key, holder)": "key.end", ttl_ms: "ttl" },
    },
    readerHolds: {
      file: lua("readers"),
      in: "has",
      where: { ...CALL, "store.holder_of(call, key) == READERS": "true", "score_of(key, holder)": "key.end" },
    },

    // A1, A2, P5
    admitArguments: {
      file: "node/wire/script-codec.ts",
      in: "admissionWire",
      argument: ["wireOfFields", 1],
      where: {
        request: "{ tauUs: 1000 * tau, youngSinceUs: 1000 * youngSince }",
        terms: "{ ...options, leadMs }",
      },
    },
    admitWrites: {
      file: lua("admit"),
      reaches: "redis.call('SET', KEYS[1]",
      where: {
        ARGV: "admitArguments",
        "read_time_us()": "1000 * now",
        "reported_ids ~= server_ids or not string.find(replication_info, 'role:master', 1, true)": "false",
        is_marker: "false",
        // G4 only refuses more.
        "only_for ~= '' and not (continues and marker[MARKER.incarnation] == only_for)": "false",
      },
    },
    newMarker: {
      file: lua("admit"),
      in: "new_marker",
      where: {
        ARGV: "admitArguments",
        now_us: "1000 * now",
        resets_floor: "false",
        "number_at(old_marker, MARKER.floor)": "marker.floor",
      },
    },
    renewedSinceUs: {
      file: lua("admit"),
      in: "renew_marker",
      assigns: "marker[MARKER.sinceUs]",
      where: {
        ARGV: "admitArguments",
        now_us: "1000 * now",
        declared: "''",
        "number_at(marker, MARKER.sinceUs)": "marker.sinceUs",
      },
    },
    mandateCall: {
      file: "mandate/record.ts",
      in: "mandateCall",
      argument: ["wireOf", 0],
      where: { request: "{ ...options, tauUs: 1000 * tau }" },
    },
    recordStarts: { file: lua("mandate"), reaches: "table.concat(", where: record() },
    recordWrites: { file: lua("mandate"), reaches: "redis.call('SET', KEYS[1]", where: record() },
    recordSinceUs: { file: lua("mandate"), argument: ["integer_text", 0], where: record() },
    /** The same check in TypeScript, which memory mode and the simulation run. */
    isOutside: {
      file: "node/memory/node-admission.ts",
      in: "isOutside",
      where: { tauUs: "1000 * tau", nowUs: "1000 * now", windowMs: "W" },
    },
  },
  claims: [
    {
      title:
        "N4, N6, N7, N10, J2: a node that remembers a lock's end grants only a larger proposal, and none before that end",
      given: { "the key remembers the end": "remembers(key, end)", "Bob is granted the key": "isGranted" },
      proves: "respects(end, hasLock, now, proposal)",
    },
    {
      title:
        "N7, N8: a node grants only a proposal above the key's fence and the floor, and at most B ahead of its clock",
      given: { "Bob is granted the key": "isGranted" },
      proves: "proposal > keyFence && proposal > floor && isAcceptable(proposal, now)",
    },
    {
      title: "N4: a reservation keeps the end of the readers that it replaces",
      given: { "they have a lock": "hasLock", "the key is reserved": "reserves" },
      proves: "reservationRaisesFence && reservationFence >= 1000 * keyEnd",
    },
    {
      title: "E1, J3: a node extends only a lock that it has, and that hasn't ended",
      given: { "it extends": "extensionGrants || fastExtensionGrants || (hasLock && readerHolds)" },
      proves: "hasLock && keyEnd > now - 1",
    },
    {
      title: "N10, J3: a new lock lasts its TTL",
      given: {
        "any path records the end":
          "end == timesFor[0] || end == readerEnd || (!hasOwnTtl && end == fastAcquireEnd)",
      },
      proves: "lasts(end, now, ttl)",
    },
    {
      title: "E3, J6: an extended lock lasts the new TTL, and ends no earlier than before",
      given: {
        "there is a lock": "hasLock",
        "any path records the end":
          "end == extendedEnd || end == extendedReaderEnd || (!hasOwnTtl && fastExtensionGrants && end == fastExtensionEnd)",
      },
      proves: "lasts(end, now, ttl) && end >= keyEnd",
    },
    {
      title: "N2: a node grants and extends nothing in its quarantine",
      given: {
        "there is a quarantine": "quarantine > 0",
        "the incarnation isn't declared": "!isDeclared",
        "a request is run":
          "takesFastPath || runs('OP.acquire')[0] == 'done' || runs('OP.extend')[0] == 'done'",
      },
      proves: "now >= since + quarantine",
    },
    {
      title: "N8, E1, G3, P5: a node grants, extends and records its time only within W of τ",
      given: {
        "there is a window": "W > 0",
        "it does one of these":
          "takesFastPath || acquireGrants || extensionGrants || admitWrites || recordStarts || recordWrites || !isOutside",
      },
      proves: "near(tau, now, W)",
    },
    {
      title:
        "A1, A2: an incarnation starts at the node's time, with a floor B ahead, and its start never moves before either",
      given: { "ADMIT writes a start": "sinceUs == newMarker.sinceUs || sinceUs == renewedSinceUs" },
      proves: `sinceUs >= 1000 * Math.min(since, now) && sinceUs >= 1000 * Math.min(youngSince, now) &&
        newMarker.sinceUs == 1000 * now && newMarker.floor >= 1000 * Math.max(floor, now + B)`,
    },
    {
      title: "P5: a record starts at the node's time, and stands only for the same incarnation and epoch",
      given: { "τ is right": "tau == now" },
      proves: `recordStarts ? recordSinceUs == 1000 * now :
        hasRecord && oldIncarnation == incarnation && oldEpoch == epoch && oldSince <= now`,
    },
    {
      title: "P5: a new record is stored, unless it would replace the present incarnation's by another's",
      given: { "a record starts": "recordStarts" },
      proves: `hasRecord && oldIncarnation == presentIncarnation && incarnation != presentIncarnation ?
        !recordWrites : recordWrites`,
    },
  ],
};

/** A reader has left, others are in the key's set, and a waiting writer is notified. */
function reservation() {
  return {
    ...STORE,
    was_writer: "false",
    "key.is_shared and load_module('readers').remove(call, key, holder)": "true",
    is_quiet: "false",
    "call.has_waiters": "true",
    writer: "true",
    reservation: "true",
    "string.sub(writer, -1) == KEEPABLE": "true",
  };
}

function fastExtension() {
  return {
    ...CALL,
    now_ms: "voteCall.now_ms",
    "letter ~= OP.extend or digit ~= ZERO + 1 or next_digit == ZERO": "false",
    holder: "'alice'",
    "values[index]": "key.lock",
    "string.sub(old_record, RECORD_END_TO + 1)": "'alice'",
    old_end_text: "key.end",
    has_waiters: "false",
  };
}

/** A strict client, which sends no start of its own. */
function record() {
  return {
    "read_time_us()": "1000 * now",
    "ARGV[1]": "incarnation",
    "ARGV[2]": "epoch",
    "tonumber(ARGV[3])": "undefined",
    "ARGV[4]": "mandateCall[6]",
    "ARGV[5]": "mandateCall[7]",
    "string.match(old_record or '', '^([^|]*)|(%d+)|(%d+)|([01])$')":
      "hasRecord ? [oldIncarnation, oldEpoch, 1000 * oldSince] : undefined",
    "string.match(marker or '', '^[^|]*|[^|]*|([^|]*)')": "presentIncarnation",
  };
}
