/** Checks that an adapter follows the protocol, using two of its processes on real servers. The lock itself is not judged. */
import { monotonicMs } from "../machine/monotonic.ts";
import { sleep, within } from "../machine/wait-for.ts";
import { type Cluster, startCluster } from "../servers/cluster.ts";
import { AdapterProcess } from "./adapter-process.ts";
import { type Ability, problemsOfAnswer, problemsOfHello, type Reply } from "./messages.ts";
import { messageOf } from "../../../src/for-lab.ts";

export interface Finding {
  readonly what: string;
  readonly problems: readonly string[];
}

type Tell = (finding: Finding) => void;

const KEY = "checked";
const TTL_MS = 10_000;
const SHORT_TTL_MS = 1_000;
const WAIT_MS = 500;
/** Some libraries retry for seconds before they give up. */
const PATIENCE_MS = 20_000;
/** On a busy machine, Java takes more than 20 s to compile and start. */
const HELLO_MS = 60_000;
const LOSS_MS = 10 * SHORT_TTL_MS;
const CLOCK_GAP_MS = 200;
const END_MS = 5_000;
/** Tolerance when comparing clocks on one machine. */
const NOISE_MS = 1;
const QUORUM_SERVERS = 3;

/** Prints each finding as it is made. Resolves to whether all checks passed. */
export async function checkAdapter(command: readonly string[], tell: Tell): Promise<boolean> {
  const cluster = await startCluster(QUORUM_SERVERS);
  const examination = new AdapterCheck(command, cluster, tell);
  try {
    await examination.run();
  } finally {
    await examination.stop();
    await cluster.stop();
  }
  return examination.isFine;
}

class AdapterCheck {
  isFine = true;
  readonly #cluster: Cluster;
  readonly #tell: Tell;
  readonly #first: AdapterProcess;
  readonly #second: AdapterProcess;
  /** Protocol violations since the last finding. */
  #noise: string[] = [];
  #can: readonly Ability[] = [];
  #redisKey = KEY;

  constructor(command: readonly string[], cluster: Cluster, tell: Tell) {
    this.#cluster = cluster;
    this.#tell = tell;
    const onProblem = (problem: string): number => this.#noise.push(problem);
    this.#first = new AdapterProcess(command, { onProblem });
    this.#second = new AdapterProcess(command, { onProblem });
  }

  async run(): Promise<void> {
    if (!(await this.#checkHello())) return;
    // With a wrong clock, an adapter may wait for hours.
    if (!(await this.#find("tells the time of a monotonic clock, in milliseconds", () => this.#checkClock())))
      return;
    if (this.#can.includes("work")) {
      await this.#find("reports when its work under the lock begins and ends", () => this.#checkWork());
      return;
    }
    const steps: [string, () => Promise<string[]>, Ability?][] = [
      ["acquires a free lock", () => this.#checkAcquire()],
      ["names the key that the lock has on a server", () => this.#checkRedisKey()],
      ["is refused while another process holds the lock", () => this.#checkExclusion()],
      ["extends a lock", () => this.#checkExtension(), "extend"],
      ["releases a lock, and another process gets it", () => this.#checkHandover()],
      ["gives a larger fence to each next holder", () => this.#checkFences(), "fence"],
      ["keeps a lock for longer than its ttl", () => this.#checkSelfExtension(), "keep"],
      ["reports a lost lock unprompted", () => this.#checkLossEvent(), "loss"],
      ["ends when its standard input is closed", () => this.#checkExit()],
    ];
    for (const [what, look, ability] of steps)
      if (ability === undefined || this.#can.includes(ability)) await this.#find(what, look);
  }

  async stop(): Promise<void> {
    await Promise.all([this.#first.kill(), this.#second.kill()]);
  }

  /** Without a hello, nothing else can be asked. */
  #checkHello(): Promise<boolean> {
    return this.#find("says hello", async () => {
      const both = Promise.all(
        [this.#first, this.#second].map((each) => each.hello({ servers: this.#cluster.urls, fresh: true })),
      );
      const [hello] = (await within(both, HELLO_MS)) ?? [];
      if (hello === undefined) return [`it did not answer in ${HELLO_MS / 1_000} s`];
      const problems = problemsOfHello(hello);
      if (problems.length > 0) return problems;
      this.#can = hello.can;
      this.#redisKey = (hello.redisKey ?? "{key}").replace("{key}", KEY);
      return [];
    });
  }

  async #checkClock(): Promise<string[]> {
    const [began, one] = [monotonicMs(), await this.#ask(this.#first, { do: "clock" })];
    await sleep(CLOCK_GAP_MS);
    const [two, ended] = [await this.#ask(this.#first, { do: "clock" }), monotonicMs()];
    const went = two.at - one.at;
    if (went < CLOCK_GAP_MS / 2 || went > ended - began + NOISE_MS)
      return [
        `"at" advanced by ${went} in ${Math.round(ended - began)} ms: it must be milliseconds of a monotonic clock`,
      ];
    await Promise.all([this.#first.calibrate(), this.#second.calibrate()]);
    return [];
  }

  async #checkWork(): Promise<string[]> {
    const events: string[] = [];
    this.#first.onNotice(({ event }) => events.push(event));
    await this.#ask(this.#first, { do: "work", key: KEY, ttlMs: TTL_MS, waitMs: WAIT_MS });
    return ["holds", "done"].flatMap((event) =>
      events.includes(event) ? [] : `it sent no event "${event}"`,
    );
  }

  async #checkAcquire(): Promise<string[]> {
    const sent = monotonicMs();
    const reply = await this.#acquire(this.#first);
    const problems = [...refusal(reply, "the lock was free"), ...untilProblems(reply, TTL_MS)];
    const [at, error] = [this.#first.toOurs(reply.at), this.#first.offsetErrorMs + NOISE_MS];
    if (at < sent - error || at > monotonicMs() + error)
      problems.push(
        '"at" is not between the request and the reply: read the clock when the library has answered',
      );
    return problems;
  }

  async #checkRedisKey(): Promise<string[]> {
    const key = this.#redisKey;
    const found = await Promise.all(this.#cluster.nodes.map((node) => node.cli("EXISTS", key)));
    const holders = found.filter((answer) => answer === 1).length;
    if (holders === 0)
      return [
        `no server has the key ${JSON.stringify(key)} now: say in "redisKey" how the library names {key}`,
      ];
    if (this.#can.includes("quorum") && holders * 2 <= found.length)
      return [`it "can" quorum, and only ${holders} of ${found.length} servers have the lock`];
    return [];
  }

  async #checkExclusion(): Promise<string[]> {
    const asked = monotonicMs();
    const reply = await this.#acquire(this.#second);
    if (reply.ok !== true) return [];
    const waited = monotonicMs() - asked;
    return [
      waited < TTL_MS / 2
        ? "a second process was given the lock while the first one had it"
        : `it waited until the lock expired: pass "waitMs", which was ${WAIT_MS}, to the library`,
    ];
  }

  async #checkExtension(): Promise<string[]> {
    const reply = await this.#ask(this.#first, { do: "extend", ttlMs: TTL_MS });
    return [...refusal(reply, "the lock was held"), ...untilProblems(reply, TTL_MS)];
  }

  async #checkHandover(): Promise<string[]> {
    const problems = refusal(await this.#ask(this.#first, { do: "release" }), "the lock was held");
    const next = await this.#acquire(this.#second);
    problems.push(...refusal(next, "the lock had been released"));
    if (next.ok === true) await this.#ask(this.#second, { do: "release" });
    return problems;
  }

  async #checkFences(): Promise<string[]> {
    const fences: (number | undefined)[] = [];
    for (const adapter of [this.#first, this.#second]) {
      fences.push((await this.#acquire(adapter)).fence);
      await this.#ask(adapter, { do: "release" });
    }
    const [one, two] = fences;
    if (one === undefined || two === undefined)
      return ['it "can" fence, and the answer to acquire has no "fence"'];
    return two > one ? [] : [`the first holder had the fence ${one}, and the next one ${two}`];
  }

  async #checkSelfExtension(): Promise<string[]> {
    const problems = refusal(await this.#acquire(this.#first, SHORT_TTL_MS, true), "the lock was free");
    await sleep(2.5 * SHORT_TTL_MS);
    const other = await this.#acquire(this.#second);
    if (other.ok === true) {
      problems.push(
        `with "keep": true and a ttl of ${SHORT_TTL_MS} ms, another process got the lock after ${2.5 * SHORT_TTL_MS} ms`,
      );
      await this.#ask(this.#second, { do: "release" });
    }
    await this.#ask(this.#first, { do: "release" });
    return problems;
  }

  async #checkLossEvent(): Promise<string[]> {
    const told = new Promise<true>((resolve) =>
      this.#first.onNotice(({ event }) => event === "lost" && resolve(true)),
    );
    const keep = this.#can.includes("keep");
    const problems = refusal(await this.#acquire(this.#first, SHORT_TTL_MS, keep), "the lock was free");
    await Promise.all(this.#cluster.nodes.map((node) => node.cli("DEL", this.#redisKey)));
    if ((await within(told, LOSS_MS)) === undefined)
      problems.push(
        `its lock of ${SHORT_TTL_MS} ms was deleted on all servers, and no "lost" came in ${LOSS_MS / 1_000} s`,
      );
    return problems;
  }

  async #checkExit(): Promise<string[]> {
    const [first, second] = await Promise.all([this.#first.close(END_MS), this.#second.close(END_MS)]);
    return first && second ? [] : [`it still ran after ${END_MS / 1_000} s`];
  }

  #acquire(adapter: AdapterProcess, ttlMs = TTL_MS, keep = false): Promise<Reply> {
    return this.#ask(adapter, { do: "acquire", key: KEY, ttlMs, waitMs: WAIT_MS, keep });
  }

  async #ask(adapter: AdapterProcess, request: Parameters<AdapterProcess["request"]>[0]): Promise<Reply> {
    const reply = await within(adapter.request(request), PATIENCE_MS);
    if (reply === undefined) throw new Error(`it did not answer ${request.do} in ${PATIENCE_MS / 1_000} s`);
    if (request.do !== "clock") this.#noise.push(...problemsOfAnswer(reply));
    return reply;
  }

  /** Resolves to whether the check passed. */
  async #find(what: string, look: () => Promise<string[]>): Promise<boolean> {
    const problems = await look().catch((error: unknown) => [messageOf(error)]);
    const all = [...new Set([...this.#noise, ...problems])];
    this.#noise = [];
    if (all.length > 0) this.isFine = false;
    this.#tell({ what, problems: all });
    return all.length === 0;
  }
}

function refusal({ ok, why }: Reply, but: string): string[] {
  return ok === false ? [`${but}, and the answer was "ok": false, ${JSON.stringify(why)}`] : [];
}

function untilProblems({ ok, at, until }: Reply, ttlMs: number): string[] {
  if (ok !== true || until === undefined) return [];
  const left = until - at;
  return left > 0 && left <= ttlMs + NOISE_MS
    ? []
    : [
        `"until" is ${Math.round(left)} ms after "at", and the ttl is ${ttlMs} ms: both must be times of the same clock`,
      ];
}
