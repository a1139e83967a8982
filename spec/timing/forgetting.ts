/**
 * "Why a node may forget", for one key. Node i runs FORGET at its time `forgetNow`, which may be anything, with any arguments. Afterwards the
 * floor is all that it has of the key. Readers are one lock with their latest end, and the fence covers their bound and tombstones.
 */
import { ALICE, ALICES_CLOCK, BOB, ONE_HOLDER } from "./margin.ts";
import type { Model } from "./terms.ts";

const FORGET = {
  in: "lua:FORGET",
  where: {
    "read_time_us()": "1000 * forgetNow",
    FORGOTTEN_LEAD_US: "forgottenLeadUs",
    "ARGV[1]": "anyFloorUs",
    "#_marker ~= MARKER.count or _marker[MARKER.version] ~= MARKER_VERSION": "false",
    "_marker[MARKER.floor] + 0": "1000 * oldFloor",
    "redis.call('MGET')[_index]": "oldKey.lock",
    "(string.match(_record, '^%d+') or 0) + 0": "1000 * oldKey.fence",
    "string.match(_record, '^%d+ (%d+) (.*)$')": "[oldKey.end, 'alice']",
    // These only keep more.
    "_fence == 0": "false",
    "ARGV[2] == '1' or not _": "true",
  },
};

const FORGOTTEN = {
  "the node forgets the key": "forgets",
  "its floor doesn't fall": "1000 * floor >= floorLeftUs",
};

export const FORGETTING: Model = {
  title: "Forgetting",
  definitions: {
    oldKey: "{ lock: hasOldLock && (isForeign ? 'another library' : 'alice'), end: oldEnd, fence: oldFence }",
    forgottenLeadUs: { in: "FORGOTTEN_LEAD_US" },
    forgets: { ...FORGET, reaches: "forget_key()" },
    raisesFloor: { ...FORGET, reaches: "redis.call('SET', KEYS[1])" },
    raisedFloorUs: { ...FORGET, value: "_marker[MARKER.floor] = it" },
    floorLeftUs: "raisesFloor ? raisedFloorUs : 1000 * oldFloor",
  },
  claims: [
    {
      title:
        "N11, S7: a node forgets no other library's lock, and its floor neither falls nor rises above its clock",
      given: { "the node forgets the key": "forgets" },
      proves: `!(hasOldLock && isForeign) &&
        floorLeftUs >= 1000 * oldFloor && floorLeftUs <= 1000 * Math.max(oldFloor, forgetNow)`,
    },
    {
      title: "S2, N11, J2: a later writer or reader exceeds the forgotten fence",
      given: { ...FORGOTTEN, "Bob is granted the key": "isGranted" },
      proves: "proposal > oldFence",
    },
    {
      title:
        "N4, N10, N11: the node still respects a forgotten end, and as if it had the lock while B is at most 1 s",
      given: {
        ...FORGOTTEN,
        "the key remembered the end": "remembers(oldKey, end)",
        "Bob is granted the key": "isGranted",
      },
      proves: "respects(end, hasOldLock && B <= 1000, now, proposal)",
    },
    {
      title:
        "S1, N11: Bob acquires only after Alice's validity, with or without a window, if node i has forgotten her lock",
      given: {
        ...ALICE,
        ...BOB,
        ...ALICES_CLOCK,
        "node i respects her end": "respects(aEnd, B <= 1000, bNow, proposal)",
        "the right clock accepts his proposal": "isAcceptable(proposal, hNow)",
      },
      proves: ONE_HOLDER,
    },
  ],
};
