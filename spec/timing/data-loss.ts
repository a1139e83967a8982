/** "Why a data loss is safe", for any number of nodes. Node i grants Alice's round, loses its data, is admitted again, and grants Bob's. */
import { ALICES_CLOCK, BOB, ONE_HOLDER } from "./margin.ts";
import type { Model } from "./terms.ts";

/** The status that `Admission.#accept` gives a strict client's node. `extra` is the addition of P4. */
export const ACCEPT = {
  in: "Admission.#accept(node, server, marker)",
  value: "node.become(it)",
  where: {
    "this.#context": "{ terms: { ...options, restartGuard: 'strict', quarantineTtlMs: quarantineTtl } }",
    marker: "{ ...marker, forgotTtlMs: forgottenTtl }",
    "node.mandate.extraQuarantineMs(marker)": "extra",
    "node.watch.quarantineMs": "runningQuarantine",
    "_.provisionalQuarantineMs()": "anyProvisional",
    "this.#hasReadQuorum()": "isQuorumRead",
    "this.#recordedTtlMs()": "recordedTtl",
  },
};

/** A client checks τ at `checkAt`, and the node then records its time as `start`. Without a window, both are R. */
export function checkedStart(start: string): Record<string, string> {
  return {
    "q clocks confirm τ": "isConfirmed(tau, checkAt)",
    "the node records a time within W of τ": `near(tau, ${start}, W)`,
  };
}

export const KNOWN_TTL = {
  "the quarantine is for as long as Alice relies on her lock (K13, N3, G3)":
    "Math.max(quarantineTtl, forgottenTtl) >= aTtl",
};

const QUARANTINE = {
  in: "IncarnationWatch.quarantineMs(wantedMs, provisionalMs)",
  where: {
    "this.hasLeftQuarantine": "false",
    "this.#longestWantedMs": "anyEarlierQuarantine",
    wantedMs: "wantedMs",
    provisionalMs: "provisionalMs",
  },
};

export const DATA_LOSS: Model = {
  title: "A data loss",
  definitions: {
    "runningQuarantine(wantedMs, provisionalMs)": QUARANTINE,
    "keptQuarantine(wantedMs, provisionalMs)": { ...QUARANTINE, value: "this.#quarantineMs = it" },
    /** What a later reading gives, once the client believes that the quarantine has ended. Wrong clocks can make it believe that early. */
    "endedQuarantine(wantedMs, provisionalMs)": {
      ...QUARANTINE,
      where: {
        "this.hasLeftQuarantine": "true",
        "this.#quarantineMs": "keptQuarantine(wantedMs, provisionalMs)",
      },
    },
    "statusWith(extra)": ACCEPT,
    /** Z, and the addition of P4. */
    "quarantineWith(extra)": "statusWith(extra).quarantineMs",
    /** The client's clock shows `oldEnoughClock` when the incarnation is old enough. */
    watchedStatus: {
      ...ACCEPT,
      where: { ...ACCEPT.where, "node.watch": "{ oldEnoughAt: () => oldEnoughClock }" },
    },
    /** Z while no marker says what the node has forgotten. */
    "quarantineByRecord()": "statusByRecord.quarantineMs",
    statusByRecord: {
      ...ACCEPT,
      where: {
        ...ACCEPT.where,
        marker: "{ ...marker, forgotTtlMs: undefined }",
        "node.mandate.extraQuarantineMs(marker)": "0",
        "this.#notedTtlMs()": "0",
        "this.#hasReadQuorum()": "false",
      },
    },
  },
  claims: [
    {
      title: "S1, G3, G4, K13: Bob's round counts on the new incarnation only after Alice's validity",
      given: {
        ...BOB,
        ...ALICES_CLOCK,
        ...checkedStart("since"),
        ...KNOWN_TTL,
        "the node loses her lock before that check": "aSentAt <= checkAt",
        "it grants Bob after its quarantine (N2)": "bNow >= since + quarantineWith(0)",
      },
      proves: ONE_HOLDER,
    },
    {
      title: "S1, G15: the same holds whatever Bob's own TTLs are, if a client has recorded Alice's",
      given: {
        ...BOB,
        ...ALICES_CLOCK,
        ...checkedStart("since"),
        "the recorded TTL is as long as Alice's": "recordedTtl >= aTtl",
        "the node loses her lock before that check": "aSentAt <= checkAt",
        "it grants Bob after its quarantine (N2)": "bNow >= since + quarantineByRecord()",
      },
      proves: ONE_HOLDER,
    },
    {
      title: "N2, G4, P4: only a declaration spares a node the wait by the client's clock",
      given: {
        "the client has a TTL": "quarantineTtl > 0",
        "a failover has followed any declaration": "extra > 0 || (extra == 0 && !isDeclared)",
      },
      proves: "watchedStatus.votesFrom == oldEnoughClock",
    },
    {
      title: "G3, N2: a quarantine that seems to have ended keeps its length, also a provisional one",
      given: {},
      proves: "endedQuarantine(wanted, provisional) >= Math.max(wanted, provisional)",
    },
    {
      title:
        "S10, G3: the quarantine outlasts that TTL itself, on a clock that is ρ₀ faster and steps by 2 W",
      given: { ...KNOWN_TTL },
      proves: "quarantineWith(0) >= aTtl * (1 + rho0) + 2 * W",
    },
  ],
};
