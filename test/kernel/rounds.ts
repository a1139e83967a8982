/** A fleet whose voters only collect what they are asked, so that a test gives each answer. */
import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import { OpenCalls } from "../../src/clock/open-calls.ts";
import type { Fleet } from "../../src/quorum/fleet.ts";
import { Gate } from "../../src/quorum/gate.ts";
import { quorumOf } from "../../src/rules.ts";
import { type Standing, VOTES } from "../../src/single/standing.ts";
import type { Answer, Ballot, Fault, Releaser } from "../../src/single/voter.ts";
import type { Grant, Order } from "../../src/table/calls.ts";
import { at, QUORUM } from "./table/server.ts";

const OLD = { name: "old", firstMark: 1, dateUs: 0, isUsed: true };
const YOUNG = { name: "young", firstMark: 1, dateUs: Infinity, isUsed: false, isOld: false };
export const QUARANTINED: Standing = {
  kind: "quarantined",
  state: "quarantined",
  takes: "leases",
  detail: "",
};

/** `g` grants, `b` has put the entry back, `y` has done so on a young server, and `l` grants 500 ms late. Capitals name a holder. */
const ANSWERS: Record<string, Partial<Grant> | Pick<Answer, "reason">> = {
  g: {},
  b: { born: at(0) },
  y: { born: at(0), incarnation: YOUNG },
  l: { nowUs: at(500) },
  m: { reason: "missing" },
  k: { reason: "kept" },
  v: { reason: "revoked" },
  f: { reason: "foreign" },
  r: { reason: "reserved" },
  q: { reason: "quarantined" },
  d: { reason: "late" },
  t: { reason: "timeout" },
  u: { reason: "unreachable" },
};

export function fleetOf(servers = 3, terms = {}) {
  const clock = new VirtualClock(1_000);
  const voters = Array.from({ length: servers }, (_, index) => ({
    name: `n${index}`,
    standing: VOTES,
    backlog: undefined as Fault | undefined,
    quietForMs: 0,
    roundTripMs: 0,
    ballots: [] as Ballot[],
    releases: [] as Releaser[],
    orders: [] as Order[],
    async order(order: Order) {
      this.orders.push(order);
    },
  }));
  const among = (bits: number) => voters.filter((_, server) => bits & (1 << server));
  const deadlines: (() => void)[] = [];
  let serial = 0;
  const parts = {
    voters,
    clock,
    terms: { ...QUORUM, servers, ...terms },
    quorum: quorumOf(servers),
    unanswered: voters.map(() => undefined),
    canLock: true,
    canRenew: true,
    outbox: {
      take: (ballot: Ballot, bits: number) => among(bits).forEach(({ ballots }) => ballots.push(ballot)),
      give: (each: Releaser, bits: number) => among(bits).forEach(({ releases }) => releases.push(each)),
    },
    shared: {
      context: {},
      gate: new Gate(),
      undoing: new OpenCalls(),
      releases: 0,
      unique: () => `me.${serial++}`,
    },
    get standings() {
      return voters.map(({ standing }) => standing);
    },
    of: () => parts,
    upkeep: undefined as object | undefined,
    afterDeadline: (run: () => void) => deadlines.push(run),
    namesOf: (bits: number) => among(bits).map(({ name }) => name),
  };
  /** One letter for each server, or a dot for none. They answer their last ballot, or the one at `which`. */
  const answer = (letters: string, rest: Partial<Grant> = {}, which = -1) => {
    for (const [server, letter] of letters.split("").entries()) {
      const grant = { server, incarnation: OLD, nowUs: at(0), mark: 5, born: 5, waiters: 0 };
      const given = {
        ...grant,
        ...(ANSWERS[letter] ?? { reason: "held", holder: letter }),
        ...rest,
      } as Answer;
      if (letter !== ".") voters[server]?.ballots.at(which)?.hear(server, given, clock.now());
    }
  };
  const released = () => voters.map(({ releases }) => releases.length).join("");
  return { fleet: parts as unknown as Fleet, parts, voters, clock, deadlines, answer, released };
}
