/**
 * A lock that outlasts a quarantine (K13), its reclaim (E5) and a lease in doubt (E6), in every order of events on one node and on three.
 *
 * The model has no clocks. timing/data-loss.ts proves the one fact about time that it needs: a quarantine ends only after the validity of
 * every round that was sent before it began. Alice's lock never expires. Each round, proposal and incarnation takes the next number, as
 * S2 assumes of the nodes' clocks. A node loses its data to nothing or to any older disk, which also stands for a failover.
 *
 * Alice may be `holdfast run` (K16). She then sends each validity to her watchdog, and can be frozen before any step. The watchdog reads
 * it after any delay. Her command starts work elsewhere, which ends only if the command handles a SIGTERM. It never exits by itself, and
 * Ctrl-Z can suspend it at any time. Two assumptions about time: the watchdog's steps come before the validity that it knows has lapsed,
 * and a command that is able to run handles a signal within its grace period.
 */
import { describe, expect, test } from "vitest";

interface Node {
  lock: "alice" | "bob" | undefined;
  fence: number;
  /** The first floor of the incarnation. Its quarantine lasts until every earlier round has lapsed. */
  floor: number;
  isQuarantined: boolean;
}

type Reply = "none" | "granted" | "granted in quarantine" | "emptied" | "lacking" | "refused";

interface Round {
  readonly sentAt: number;
  readonly wasInDoubt: boolean;
  /** Bob had his lease before it was sent. Only the check reads this. */
  readonly followsBob: boolean;
  /** By node: the proposal of a top-up, or 0 for an extension. */
  readonly topUps: number[];
  readonly replies: Reply[];
}

interface State {
  next: number;
  /** The validity of each round up to this number has ended. */
  lapsed: number;
  losses: number;
  rounds: number;
  nodes: Node[];
  alice: {
    confirmedAt: number;
    proven: number;
    presence: ("holds" | "emptied" | "lacks")[];
    hasLacked: boolean[];
    isUnproven: boolean[];
    round: Round | undefined;
    /** By node, a top-up that is still in transit. */
    late: number[];
  };
  command: {
    /** The rounds whose validity is on its way to the watchdog, and known to it. */
    sent: number;
    known: number;
    phase: "unstarted" | "started" | "told" | "killed";
    isSuspended: boolean;
    isWorkRunning: boolean;
  };
  bob: { sentAt: number; votes: number; isHolding: boolean; hasHeld: boolean; isDone: boolean };
}

interface World {
  readonly size: number;
  readonly losses: number;
  readonly rounds: number;
  /** Bob ignores quarantines, as under `trust`. */
  readonly isBobUnguarded?: boolean;
  /** Only what her command does is checked then. */
  readonly hasCommand?: boolean;
}

const WEAKENINGS = [
  "a lock is relied on for its whole TTL",
  "any incarnation vouches",
  "a top-up vouches before a round has counted",
  "a reclaim has a fresh proposal",
  "any extension ends a doubt",
  "any extension ends a doubt, unless the lock was reclaimed",
  "there is no watchdog",
  "the watchdog counts a validity from its arrival",
  "SIGKILL needs no SIGTERM before it",
  "a suspended command is left so in its grace period",
] as const;
type Weakening = (typeof WEAKENINGS)[number];

const TWO_HOLDERS = "two valid leases";
const GAP = "a round counted although another client had held the key";
const LATE_WORK = "the command ran although another client had held the key";
const ORPHANED_WORK = "the command was killed, and its work goes on";

function copyOf({ nodes, alice, bob, command, ...counts }: State): State {
  const { round, presence, hasLacked, isUnproven, late } = alice;
  const lists = {
    presence: [...presence],
    hasLacked: [...hasLacked],
    isUnproven: [...isUnproven],
    late: [...late],
  };
  return {
    ...counts,
    nodes: nodes.map((node) => ({ ...node })),
    alice: { ...alice, ...lists, round: round && { ...round, replies: [...round.replies] } },
    bob: { ...bob },
    command: { ...command },
  };
}

/** Equal for states that differ only in the order of the nodes, or in numbers that compare alike. */
function keyOf({ lapsed, losses, rounds, nodes, alice, bob, command }: State): string {
  const { round, late, proven } = alice;
  const live = (at: number) => (at > lapsed ? at : 0);
  const fences = nodes.map(({ fence, floor }) => (fence > floor ? fence : 0));
  const times = timesOf({ alice, bob, command }).map(live);
  const numbers = [
    0,
    ...times,
    ...fences,
    ...late,
    ...(round?.topUps ?? []),
    ...nodes.map(({ floor }) => floor),
  ];
  const order = [...new Set(numbers.map(Math.floor))].sort((a, b) => a - b);
  const rank = (number: number) => order.indexOf(Math.floor(number)) + (number % 1);
  const ofNodes = nodes.map(({ lock, floor, isQuarantined }, i) =>
    [
      ...[floor, fences[i]!, late[i]!, round?.topUps[i] ?? 0].map(rank),
      ...[isQuarantined, floor < proven, alice.hasLacked[i], alice.isUnproven[i]].map(Number),
      lock,
      alice.presence[i],
      round?.replies[i],
    ].join(),
  );
  const ofBob = [bob.sentAt > 0, bob.votes, bob.isDone].map(Number);
  const ofAlice = [
    round?.wasInDoubt,
    round?.followsBob,
    command.sent > 0,
    command.phase,
    command.isSuspended,
    command.isWorkRunning,
  ];
  return [losses, rounds, times.map(rank), ofAlice, ofBob, ofNodes.sort()].join(";");
}

/** The rounds whose validity somebody goes by. */
function timesOf({ alice, bob, command }: Pick<State, "alice" | "bob" | "command">): number[] {
  return [
    alice.confirmedAt,
    alice.round?.sentAt ?? 0,
    bob.isDone ? 0 : bob.sentAt,
    command.sent,
    command.known,
  ];
}

class Model {
  /** What Alice's counted rounds have been, and whether her command was ever killed. */
  readonly seen = new Set<"killed" | "reclaimed" | "revived">();
  readonly #world: World;
  readonly #weakening: Weakening | undefined;
  readonly #quorum: number;

  constructor(world: World, weakening?: Weakening) {
    this.#world = world;
    this.#weakening = weakening;
    this.#quorum = (world.size >> 1) + 1;
  }

  /** The first broken promise in any reachable state. */
  search(): string | undefined {
    const open = [this.#start()];
    const known = new Set<string>();
    for (let state = open.pop(); state !== undefined; state = open.pop()) {
      for (const step of this.#steps(state)) {
        const after = copyOf(state);
        const fault = this.#faultAfter(step(after) ?? undefined, after);
        if (fault !== undefined) return fault;
        const key = keyOf(after);
        // A killed command stays so.
        if (!known.has(key) && after.command.phase !== "killed") open.push(after);
        known.add(key);
      }
    }
    return undefined;
  }

  /** Alice has a bare majority, which leaves Bob the most. */
  #start(): State {
    const each = <T>(make: (isHers: boolean) => T) =>
      Array.from({ length: this.#world.size }, (_, index) => make(index < this.#quorum));
    return {
      next: 2,
      lapsed: 0,
      losses: 0,
      rounds: 0,
      nodes: each((isHers) => ({
        lock: isHers ? "alice" : undefined,
        fence: Number(isHers),
        floor: 0,
        isQuarantined: false,
      })),
      alice: {
        confirmedAt: 1,
        proven: 1,
        presence: each((isHers) => (isHers ? "holds" : "lacks")),
        hasLacked: each(() => false),
        isUnproven: each(() => false),
        round: undefined,
        late: each(() => 0),
      },
      command: { sent: 0, known: 0, phase: "unstarted", isSuspended: false, isWorkRunning: false },
      bob: { sentAt: 0, votes: 0, isHolding: false, hasHeld: false, isDone: false },
    };
  }

  #isValid({ alice, lapsed }: State): boolean {
    return this.#weakening === "a lock is relied on for its whole TTL" || alice.confirmedAt > lapsed;
  }

  #faultAfter(ofStep: string | undefined, state: State): string | undefined {
    if (!this.#world.hasCommand) return ofStep ?? (this.#overlap(state) ? TWO_HOLDERS : undefined);
    const { phase, isWorkRunning } = state.command;
    if (phase === "killed") return isWorkRunning ? ORPHANED_WORK : undefined;
    return phase !== "unstarted" && state.bob.hasHeld ? LATE_WORK : undefined;
  }

  #overlap(state: State): boolean {
    const { bob, lapsed } = state;
    return !this.#world.isBobUnguarded && bob.isHolding && bob.sentAt > lapsed && this.#isValid(state);
  }

  *#steps(state: State): Generator<(state: State) => string | undefined | void> {
    const { alice, bob, nodes } = state;
    const oldest = Math.min(...timesOf(state).filter((at) => at > state.lapsed));
    if (oldest < Infinity && !this.#isKillDue(state, oldest)) yield (s) => void (s.lapsed = oldest);
    if (this.#world.hasCommand) yield* this.#stepsOfCommand(state);
    if (alice.round !== undefined) yield (s) => this.#judge(s);
    else if (state.rounds < this.#world.rounds && !this.#isGone(state)) yield (s) => this.#send(s);
    if (bob.sentAt === 0) yield (s) => void (s.bob.sentAt = s.next++);
    if (bob.isHolding) yield (s) => this.#release(s);

    for (const [index, node] of nodes.entries()) {
      if (node.isQuarantined && node.floor < oldest)
        yield (s) => void (s.nodes[index]!.isQuarantined = false);
      if (state.losses < this.#world.losses)
        for (const lock of [undefined, "alice"] as const) yield (s) => this.#lose(s, index, lock);
      if (alice.round && alice.round.replies[index] === "none") yield (s) => this.#serveAlice(s, index);
      if (alice.late[index]) yield (s) => this.#serveLate(s, index);
      const mayAsk = bob.sentAt > state.lapsed && !bob.hasHeld && node.lock === undefined;
      if (mayAsk && (!node.isQuarantined || this.#world.isBobUnguarded))
        yield (s) => this.#serveBob(s, index);
    }
  }

  #isKillDue({ command: { phase, known } }: State, lapsing: number): boolean {
    if (this.#weakening === "there is no watchdog") return false;
    return (phase === "started" || phase === "told") && known <= lapsing;
  }

  /** SIGTERM may come at any time, which covers an outage, a lost lock, --max and the death of holdfast. */
  *#stepsOfCommand(state: State): Generator<(state: State) => void> {
    const { sent, phase, isSuspended, isWorkRunning } = state.command;
    if (phase === "killed") return;
    if (sent > 0) yield (s) => this.#readValidity(s);
    else if (this.#isValid(state)) yield (s) => void (s.command.sent = s.alice.confirmedAt);
    if (phase === "unstarted") return;
    // No node has a part in the steps from SIGTERM to SIGKILL, so a larger world takes them as one.
    if (this.#world.size > 1) return yield (s) => ((s.command.isWorkRunning = false), this.#kill(s));
    const isTold = phase === "told";
    const isKeptRunning = isTold && this.#weakening !== "a suspended command is left so in its grace period";
    if (!isTold) yield (s) => void (s.command.phase = "told");
    if (!isSuspended || isKeptRunning) yield (s) => void (s.command.isSuspended = !isSuspended);
    if (isTold && !isSuspended) yield (s) => void (s.command.isWorkRunning = false);
    const hasHadItsGrace = isTold && (!isWorkRunning || (isSuspended && !isKeptRunning));
    if (hasHadItsGrace || this.#weakening === "SIGKILL needs no SIGTERM before it")
      yield (s) => this.#kill(s);
  }

  #readValidity(state: State): void {
    const { command } = state;
    const isRestarted = this.#weakening === "the watchdog counts a validity from its arrival";
    Object.assign(command, { sent: 0, known: isRestarted ? state.next++ : command.sent });
    if (command.phase === "unstarted" && command.known > state.lapsed)
      Object.assign(command, { phase: "started", isWorkRunning: true });
  }

  #kill({ command }: State): void {
    this.seen.add("killed");
    Object.assign(command, { sent: 0, known: 0, phase: "killed", isSuspended: false });
  }

  #lose(state: State, index: number, lock: "alice" | undefined): void {
    state.losses++;
    state.nodes[index] = { lock, fence: lock ? 1 : 0, floor: state.next++, isQuarantined: true };
    // A request names the incarnation that its client knew (N1).
    state.alice.late[index] = 0;
    const { round } = state.alice;
    if (round?.replies[index] === "none") round.replies[index] = "refused";
  }

  /** N6, N7 and N9. */
  #grants(node: Node, holder: "alice" | "bob", proposal: number): boolean {
    if (node.lock !== undefined || proposal <= Math.max(node.fence, node.floor)) return false;
    Object.assign(node, { lock: holder, fence: proposal });
    return true;
  }

  #serveBob({ bob, nodes }: State, index: number): void {
    if (!this.#grants(nodes[index]!, "bob", bob.sentAt)) return;
    bob.votes++;
    bob.isHolding = bob.hasHeld = bob.votes >= this.#quorum;
  }

  #release({ bob, nodes }: State): void {
    Object.assign(bob, { isHolding: false, isDone: true });
    for (const node of nodes) if (node.lock === "bob") node.lock = undefined;
  }

  #send(state: State): void {
    const { alice, nodes } = state;
    const [sentAt, wasInDoubt] = [state.next++, !this.#isValid(state)];
    const topUps = alice.presence.map((presence, index) => {
      if (presence === "holds" || (presence === "lacks" && wasInDoubt)) return 0;
      alice.isUnproven[index] = true;
      alice.hasLacked[index] ||= presence === "lacks";
      const isReclaim = presence === "emptied" && this.#weakening !== "a reclaim has a fresh proposal";
      return isReclaim ? nodes[index]!.floor + 0.5 : sentAt;
    });
    state.rounds++;
    alice.round = {
      sentAt,
      wasInDoubt,
      followsBob: state.bob.hasHeld,
      topUps,
      replies: nodes.map(() => "none"),
    };
  }

  #serveAlice({ alice, nodes }: State, index: number): void {
    const [round, node] = [alice.round!, nodes[index]!];
    const proposal = round.topUps[index]!;
    const isGranted = proposal > 0 ? this.#grants(node, "alice", proposal) : node.lock === "alice";
    const isEmptied = proposal === 0 && node.isQuarantined && node.lock === undefined;
    if (isGranted) round.replies[index] = node.isQuarantined ? "granted in quarantine" : "granted";
    else round.replies[index] = isEmptied ? "emptied" : "lacking";
  }

  #serveLate({ alice, nodes }: State, index: number): void {
    this.#grants(nodes[index]!, "alice", alice.late[index]!);
    alice.late[index] = 0;
  }

  /** E2. */
  #isGone({ alice }: State): boolean {
    const lacking = alice.presence.filter(
      (presence, index) => presence === "lacks" || alice.hasLacked[index],
    );
    return lacking.length >= this.#quorum;
  }

  /** Alice reads the replies so far. The others come too late, or never. */
  #judge(state: State): string | undefined {
    const { alice, nodes } = state;
    const { sentAt, wasInDoubt, followsBob, topUps, replies } = alice.round!;
    const counted = replies.map((reply, index) => (alice.presence[index] === "holds" ? reply : undefined));
    alice.round = undefined;
    for (const [index, reply] of replies.entries()) this.#record(state, index, reply, topUps[index]!);

    // E4.
    const isUnanimous = counted.every((reply) => reply?.startsWith("granted"));
    if (!isUnanimous && counted.filter((reply) => reply === "granted").length < this.#quorum)
      return undefined;
    const isInDoubt = wasInDoubt || !this.#isValid(state);
    const vouching = replies.filter((reply, index) => this.#vouches(state, index, reply));
    if (isInDoubt && vouching.length < this.#quorum) return undefined;

    if (isInDoubt) this.seen.add("revived");
    else if (nodes.every(({ fence }) => fence % 1 > 0)) this.seen.add("reclaimed");
    alice.confirmedAt = sentAt;
    for (const [index, { floor }] of nodes.entries()) {
      if (replies[index]?.startsWith("granted")) alice.proven = Math.max(alice.proven, floor + 0.5);
      alice.isUnproven[index] &&= alice.presence[index] !== "holds";
      alice.hasLacked[index] = false;
    }
    return followsBob ? GAP : undefined;
  }

  #record({ alice }: State, index: number, reply: Reply, topUp: number): void {
    if (reply === "none" && topUp > 0) alice.late[index] = topUp;
    if (reply === "emptied") alice.presence[index] = "emptied";
    if (reply.startsWith("granted")) alice.presence[index] = "holds";
    if (reply !== "lacking") return;
    alice.presence[index] = "lacks";
    alice.hasLacked[index] = true;
  }

  /** E6. */
  #vouches({ alice, nodes }: State, index: number, reply: Reply): boolean {
    if (this.#weakening === "any extension ends a doubt") return true;
    if (this.#weakening === "any extension ends a doubt, unless the lock was reclaimed")
      return !alice.isUnproven[index];
    const isSame = nodes[index]!.floor < alice.proven || this.#weakening === "any incarnation vouches";
    const isProven =
      !alice.isUnproven[index] || this.#weakening === "a top-up vouches before a round has counted";
    return reply === "granted" && isSame && isProven;
  }
}

const ONE: World = { size: 1, losses: 3, rounds: 5 };
const THREE: World = { size: 3, losses: 2, rounds: 2 };
const THREE_FOR_LONGER: World = { size: 3, losses: 1, rounds: 3 };
const BESIDE_TRUST: World = { size: 1, losses: 1, rounds: 4, isBobUnguarded: true };
const RUN: World = { size: 1, losses: 2, rounds: 4, hasCommand: true };
const RUN_ON_THREE: World = { ...THREE_FOR_LONGER, hasCommand: true };

describe("S1, S8, K13, K16, E5, E6: no two leases are valid, and no round counts after another holder", () => {
  test.each([
    ["on one node", ONE, ["reclaimed", "revived"]],
    ["on three nodes, of which two lose their data", THREE, ["revived"]],
    ["on three nodes, with a top-up that comes late", THREE_FOR_LONGER, ["revived"]],
    ["beside a client without a guard, which one restart lets in", BESIDE_TRUST, ["reclaimed", "revived"]],
    ["nor does the work of `holdfast run` go on", RUN, ["killed", "reclaimed", "revived"]],
    ["nor on three nodes", RUN_ON_THREE, ["killed", "revived"]],
  ])("%s", (_, world, reached) => {
    const model = new Model(world);
    expect(model.search()).toBeUndefined();
    expect([...model.seen].toSorted()).toEqual(reached);
  });

  test.each([
    [WEAKENINGS[0], ONE, TWO_HOLDERS],
    [WEAKENINGS[1], ONE, GAP],
    [WEAKENINGS[1], THREE, GAP],
    [WEAKENINGS[2], THREE_FOR_LONGER, GAP],
    [WEAKENINGS[3], BESIDE_TRUST, GAP],
    [WEAKENINGS[4], RUN, LATE_WORK],
    [WEAKENINGS[5], RUN, LATE_WORK],
    [WEAKENINGS[6], RUN, LATE_WORK],
    [WEAKENINGS[6], RUN_ON_THREE, LATE_WORK],
    [WEAKENINGS[7], RUN, LATE_WORK],
    [WEAKENINGS[8], RUN, ORPHANED_WORK],
    [WEAKENINGS[9], RUN, ORPHANED_WORK],
  ])("fails if %s", (weakening, world, fault) => {
    expect(new Model(world, weakening).search()).toBe(fault);
  });
});
