/**
 * What the Lua scripts do with times, for one key. The node's clock may show anything.
 * A `key` has a `lock` or none, the `end` in its record, and a `fence`.
 */
import type { Model } from "./terms.ts";

const VOTE = {
  in: "lua:VOTE",
  where: {
    ARGV: "voteArguments",
    "read_time_us()": "1000 * now",
    "string.find(_, LOCKING_OPS)": "true",
    "is_current_marker()": "isMarkerKnown",
    "load_module('marker').read_admission()": "readAdmission",
  },
};
/** VOTE's loop, at a request that has one key and no further fields. */
const PLAIN = {
  ...VOTE,
  where: {
    ...VOTE.where,
    "_next ~= ZERO": "true",
    "_letter == OP.acquire and _digit == ZERO + BID_FIELDS": "isAcquire",
    "_letter == OP.release": "false",
    "_letter == OP.extend and _digit == ZERO + 1": "!isAcquire",
    "not _values[2] or redis.pcall('ZCARD') == 0": "true",
    "not _values[_at]": "!key.lock",
    "_read(_call, _at)": "holderOf(key)",
    "_arguments[_field]": "'alice'",
  },
};
/** Every module of VOTE has these. */
const CALL = { ARGV: "voteArguments", call: "voteCall" };
const STORE = {
  ...CALL,
  "load_module('store').holder_of": "() => holderOf(key)",
  "load_module('store').fence_of": "() => 1000 * key.fence",
};

export const NODES: Model = {
  title: "Nodes",
  definitions: {
    key: "{ lock: hasLock && 'alice', end: keyEnd, fence: keyFence }",

    // What the client sends, and what VOTE makes of it.
    marker: "{ sinceUs: 1000 * since, declared: isDeclared && 'init', floor: 1000 * floor }",
    knownNode: {
      in: "knownNode(marker, terms)",
      where: { marker: "marker", terms: "{ quarantineMs: quarantine }" },
    },
    leadMs: { in: "leadMs(clockWindowMs)", where: { clockWindowMs: "W" } },
    callHead: {
      in: "callHead(known, terms, usualTtlMs)",
      value: "wireOfFields(_, it)",
      where: {
        known: "knownNode",
        terms: "{ ...options, leadMs, quarantineMs: quarantine }",
        usualTtlMs: "usualTtl",
      },
    },
    voteArguments: "{ ...callHead, tauUs: 1000 * tau }",
    voteCall: { ...VOTE, value: "load_module('requests')(it)" },
    voteRefusal: { ...VOTE, value: "load_module('requests')(_, _, _, _, _, it)" },
    plainAcquireRuns: { ...PLAIN, reaches: "_grant(_, _, _, _[_ + 1], _, _, _)" },
    plainExtensionRuns: { ...PLAIN, reaches: "_extend(_, _, _, _, _, _, _, _, _)" },

    // N2
    readAdmission: {
      in: "lua:read_admission(call)",
      where: {
        ARGV: "voteArguments",
        "parse_marker()": "{ since_us: marker.sinceUs, declared: marker.declared, floor: marker.floor }",
        "_marker.incarnation ~= _known": "false",
        "call.now_us > ARGV[CALL.provenUntilUs] + 0": "false",
        "_marker.declared ~= 'init'": "!isDeclared",
      },
    },
    "runs(kind)": {
      in: "lua:run_request(call, first, last, next_set, next_field, refusal)",
      reaches: "run_operation()",
      where: {
        refusal: "voteRefusal",
        "string.byte(_, first - 2, first - 1)": "[kind]",
        "_ < LOWER_CASE_A": "false",
      },
    },

    // N4 to N8
    "holderOf(key)": {
      in: "lua:holder_of(call, at)",
      where: {
        ...CALL,
        "values[at]": "key.lock",
        "string.match(values[at + 1] or '', '^(%d+) (%d+) ()')": "[1000 * key.fence, key.end, 1]",
        "string.sub(values[at + 1], _position) ~= values[at]": "false",
      },
    },
    /** The key's last holder was a writer. */
    readersView: {
      in: "lua:view(call, key, holder)",
      where: {
        ...STORE,
        "score_of(key, holder)": "undefined",
        "type(_score) == 'table'": "false",
        "stored_bound_of()": "undefined",
      },
    },
    findsNoObstacle: { ...acquire(), reaches: "take_keys()" },
    largestFence: { ...acquire(), value: "take_keys(_, _, _, _, _, _, it)" },
    fenceOfGrant: {
      in: "lua:take_keys(call, keys, holder, proposal_text, waiter, ttl_ms, fence)",
      value: "grant(_, _, _, _, _, _, _, it)",
      where: { fence: "largestFence" },
    },
    "grantsAbove(bound)": {
      in: "lua:grant(call, at, holder, proposal_text, end_text, lock_ttl, record_ttl, fence, is_shared)",
      reaches: "is_shared",
      where: {
        call: "voteCall",
        "call.floor": "marker.floor",
        fence: "bound",
        proposal_text: "1000 * proposal",
        "values[at + 1]": "true",
        "fence_of()": "1000 * key.fence",
      },
    },
    isGranted:
      "(findsNoObstacle && grantsAbove(fenceOfGrant)) || (plainAcquireRuns && grantsAbove(undefined))",

    // J7
    reservationRaisesFence: {
      in: "lua:release_key(call, key, holder, proposal, is_quiet)",
      reaches: "raise_fence()",
      where: reservation(),
    },
    reservationFence: {
      in: "lua:release_key(call, key, holder, proposal, is_quiet)",
      value: "raise_fence(_, _, it)",
      where: reservation(),
    },
    reserves: {
      in: "lua:release_key(call, key, holder, proposal, is_quiet)",
      reaches: "_.set(call, key.lock_at)",
      where: reservation(),
    },

    // E1, E3, N10
    extensionGrants: {
      in: "lua:extend.extend(call, keys, holder)",
      reaches: "times_for()",
      where: { ...STORE, "keys[_position]": "{ is_shared: false }", holder: "'alice'" },
    },
    ttl: "hasOwnTtl ? requestTtl : usualTtl",
    newEnd: {
      in: "lua:times_for(call, ttl_ms)",
      value: "string.format('%d%06d', math.floor(it / 1000000), _ % 1000000)",
      where: { ...CALL, ttl_ms: "hasOwnTtl ? requestTtl : undefined" },
    },
    readerEnd: {
      in: "lua:add_to_all(call, keys, holder, proposal, ttl_ms)",
      value: "redis.pcall('ZADD', _, it)",
      where: { ...CALL, ttl_ms: "hasOwnTtl ? requestTtl : undefined" },
    },
    extendedEnd: {
      in: "lua:prolong(call, at, holder, old_end_ms, fence_text, ttl_ms, end_text)",
      value: "fence_text .. ' ' .. it .. ' ' .. holder",
      where: {
        ...CALL,
        old_end_ms: "key.end",
        ttl_ms: "ttl",
        end_text: "newEnd",
        "prolong_expiry(_, _lock_ttl)": "hasLongerExpiry",
      },
    },
    extendedReaderEnd: {
      in: "lua:readers.extend(call, key, holder, ttl_ms)",
      value: "redis.call('ZADD', _, it)",
      where: {
        ...STORE,
        "values[key.lock_at] == holder": "isWriter",
        "score_of(key, holder)": "key.end",
        ttl_ms: "ttl",
      },
    },
    readerHolds: {
      in: "lua:has(call, key, holder)",
      where: {
        ...CALL,
        "_.holder_of(call, key.lock_at) == READERS": "true",
        "score_of(key, holder)": "key.end",
      },
    },

    // A1, A2, P5
    admitArguments: {
      in: "admissionWire(request, terms)",
      value: "wireOfFields(_, it)",
      where: {
        request: "{ tauUs: 1000 * tau, youngSinceUs: 1000 * youngSince }",
        terms: "{ ...options, leadMs }",
      },
    },
    admitWrites: {
      in: "lua:ADMIT",
      reaches: "redis.call('SET', KEYS[1])",
      where: {
        ARGV: "admitArguments",
        "read_time_us()": "1000 * now",
        "_reported ~= ARGV[ADMIT.incarnation] or not string.find(_info, 'role:master')": "false",
        "_old and string.find(_old, '^%d+|' .. REPLICATION_ID_PREFIX)": "false",
        // G4 only refuses more.
        "ARGV[ADMIT.onlyFor] ~= '' and not (_continues and _[MARKER.incarnation] == ARGV[ADMIT.onlyFor])":
          "false",
      },
    },
    newMarker: {
      in: "lua:new_marker(old_marker, server, now_us)",
      where: {
        ARGV: "admitArguments",
        now_us: "1000 * now",
        "ARGV[ADMIT.resetsFloor] == '1'": "false",
        "number_at(old_marker, MARKER.floor)": "marker.floor",
      },
    },
    renewedSinceUs: {
      in: "lua:renew_marker(marker, server, now_us)",
      value: "marker[MARKER.sinceUs] = it",
      where: {
        ARGV: "admitArguments",
        now_us: "1000 * now",
        "ARGV[ADMIT.declared]": "''",
        "number_at(marker, MARKER.sinceUs)": "marker.sinceUs",
      },
    },
    mandateCall: {
      in: "mandateCall(name, request)",
      value: "wireOf(it)",
      where: { request: "{ ...options, tauUs: 1000 * tau }" },
    },
    recordStarts: { in: "lua:MANDATE", reaches: "table.concat()", where: record() },
    recordWrites: { in: "lua:MANDATE", reaches: "redis.call('SET', KEYS[1])", where: record() },
    recordSinceUs: { in: "lua:MANDATE", value: "integer_text(it)", where: record() },
    /** The same check in TypeScript, which a dry run of the command line uses. */
    isOutside: {
      in: "isOutside(tauUs, nowUs, windowMs)",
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
      given: { "it extends": "extensionGrants || plainExtensionRuns || (hasLock && readerHolds)" },
      proves: "hasLock && keyEnd > now - 1",
    },
    {
      title: "N10, J3: a new lock lasts its TTL",
      given: { "a writer or a reader gets the end": "end == newEnd || end == readerEnd" },
      proves: "lasts(end, now, ttl)",
    },
    {
      title: "E3, J6: an extended lock lasts the new TTL, and ends no earlier than before",
      given: {
        "there is a lock": "hasLock",
        "a writer or a reader gets the end": "end == extendedEnd || end == extendedReaderEnd",
      },
      proves: "lasts(end, now, ttl) && end >= keyEnd",
    },
    {
      title: "N2: a node grants and extends nothing in its quarantine",
      given: {
        "there is a quarantine": "quarantine > 0",
        "the incarnation isn't declared": "!isDeclared",
        "a request is run":
          "plainAcquireRuns || plainExtensionRuns || runs('OP.acquire') || runs('OP.extend')",
      },
      proves: "now >= since + quarantine",
    },
    {
      title: "N8, E1, G3, P5: a node grants, extends and records its time only within W of τ",
      given: {
        "there is a window": "W > 0",
        "it does one of these":
          "isGranted || plainExtensionRuns || extensionGrants || admitWrites || recordStarts || recordWrites || !isOutside",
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
    "values[key.lock_at] == holder": "false",
    "key.is_shared and load_module('readers').remove(call, key, holder)": "true",
    is_quiet: "false",
    "values[2]": "true",
    "load_module('queue').hand_on()": "[true, true, true, true]",
  };
}

function acquire() {
  return {
    in: "lua:acquire(call, keys, holder, proposal_text, waiter, since_us, ttl_ms, leaves_others, from)",
    helpers: ["lua:examine_keys(call, keys, holder, proposal)"],
    where: {
      ...STORE,
      "call.floor": "marker.floor",
      keys: "[key]",
      "keys[_position]": "{ is_shared: isReader }",
      "load_module('readers')": "{ view: () => readersView }",
      holder: "'bob'",
      proposal_text: "1000 * proposal",
      waiter: "isWaiting && 'the waiter'",
      "load_module('queue').yields()": "isYielding",
      from: "'an earlier holder in this process'",
      "_fence == proposal": "false",
      "find_foreign_record()": "false",
    },
  };
}

function record() {
  return {
    "read_time_us()": "1000 * now",
    "ARGV[1]": "incarnation",
    "ARGV[2]": "epoch",
    "ARGV[3]": "mandateCall[5]",
    "ARGV[4]": "mandateCall[6]",
    "string.match(_record or '', '^([^|]*)|(%d+)|(%d+)|([01])$')":
      "hasRecord ? [oldIncarnation, oldEpoch, 1000 * oldSince] : undefined",
    "string.match(_marker or '', '^[^|]*|[^|]*|([^|]*)')": "presentIncarnation",
  };
}
