/**
 * The client's own check of an address, for every way in which that can hand out its connections to two primaries, and for every
 * move among three. The rule catches a mistake, and no promise rests on it: the last tests show what it lets through.
 */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import * as real from "../../src/redis/address/several-servers.ts";
import type { Dialler } from "../../src/redis/connection.ts";
import type { Reader } from "../../src/redis/reader.ts";
import { troubleOf } from "../../src/redis/trouble.ts";
import { weakened } from "./weakened.ts";

type Module = typeof real;
/** An independent primary, or undefined for a connection that shows nothing. */
type Server = 0 | 1 | 2 | undefined;
type Verdict = "used" | "dialled again" | "refused";

const SERIES = 32;
const idOf = (server: Server) => String(server).repeat(40);
const infoOf = (server: Server) => (server === undefined ? "role:slave" : `run_id:${idOf(server)}`);

function diallerTo(next: () => Server): Dialler {
  const open = () => {
    const info = infoOf(next());
    return Promise.resolve({ send: () => Promise.resolve(info) });
  };
  return { open } as unknown as Dialler;
}

class Client {
  /** Where the connections of the last step have led, in order. */
  led: Server[] = [];
  readonly #check: real.SeveralServers;
  readonly #next: () => Server;

  /** `byAddress`: the servers at the IP addresses of the host name. */
  constructor({ SeveralServers }: Module, route: () => Server, byAddress: readonly Server[] = []) {
    this.#next = () => this.led[this.led.push(route()) - 1];
    const owner = {
      dialler: diallerTo(this.#next),
      diallersByAddress: () => byAddress.map((server) => diallerTo(() => server)),
      times: { connectTimeoutMs: 1_000, silenceMs: 1_000 },
    };
    this.#check = new SeveralServers(owner, new VirtualClock());
  }

  async dial(): Promise<Verdict> {
    this.led = [];
    const info = infoOf(this.#next());
    const greeting: Reader = { read: (query) => query.ask({ call: () => Promise.resolve(info) }) };
    this.#check.noteDial();
    try {
      await this.#check.vet(greeting);
      return "used";
    } catch (error) {
      this.#check.noteFailure();
      return troubleOf(error).cause === "several-servers" ? "refused" : "dialled again";
    }
  }

  /** Whether the session ends after a reading that shows this server. */
  leavesAfterReading(server: Server): Promise<boolean> {
    this.led = [];
    return this.#check.isSuspectAfter(idOf(server));
  }

  async verdicts(dials: number): Promise<Verdict[]> {
    const all: Verdict[] = [];
    while (all.length < dials) all.push(await this.dial());
    return all;
  }
}

/** Whether `holds` for every sequence of choices between two servers that it asks for. */
async function always(holds: (choose: () => Server) => Promise<boolean>): Promise<boolean> {
  for (const choices: (0 | 1)[] = []; ;) {
    let asked = 0;
    if (!(await holds(() => (choices[asked++] ??= 0)))) return false;
    choices.length = choices.lastIndexOf(0) + 1;
    if (choices.length === 0) return true;
    choices[choices.length - 1] = 1;
  }
}

/** The given servers first, and then `rest`. */
function after(first: readonly Server[], rest: () => Server): () => Server {
  let count = 0;
  return () => (count < first.length ? first[count++] : rest());
}

function inTurn(...servers: Server[]): () => Server {
  let count = 0;
  return () => servers[count++ % servers.length];
}

function leadsBack(led: readonly Server[]): boolean {
  return led.some((server, index) => server !== led[index + 1] && led.includes(server, index + 1));
}

/** The connections of a dial that is refused. */
const REFUSED: readonly Server[] = [0, 1, 0, 1, 0];

const CLAIMS = {
  "a session is used only if the second connection has led to its server": (module) =>
    always(async (choose) => {
      const client = new Client(module, choose);
      return ((await client.dial()) === "used") === (client.led[0] === client.led[1]);
    }),

  "after a difference, an address is refused exactly if it leads back within the series": (module) =>
    always(async (choose) => {
      const client = new Client(module, after([0, 1], choose));
      const [verdict, series] = [await client.dial(), client.led.slice(2)];
      return leadsBack(series) ? verdict === "refused" : verdict !== "refused" && series.length === SERIES;
    }),

  "a refusal lasts until a whole series hasn't led back": (module) =>
    always(async (choose) => {
      const client = new Client(module, after(REFUSED, choose));
      const [first, second] = await client.verdicts(2);
      const series = client.led.slice(2);
      const isCleared = second === "dialled again" && series.length === SERIES && !leadsBack(series);
      return first === "refused" && (second === "refused" || isCleared);
    }),

  "a name whose IP addresses have different servers is refused, wherever its connections lead": (module) =>
    always(async (choose) => {
      const verdicts = await new Client(module, choose, [0, 1]).verdicts(2);
      return verdicts.every((verdict) => verdict === "refused");
    }),

  "a session with a new server ends if the next connection leads elsewhere": (module) =>
    always(async (choose) => {
      const client = new Client(module, after([0, 0], choose));
      await client.dial();
      await client.leavesAfterReading(0);
      return (await client.leavesAfterReading(1)) === (client.led[0] !== 1);
    }),

  "an address that moves twice, at any connections, is never refused, and is used by the third dial": async (
    module,
  ) => {
    for (let first = 1; first < SERIES + 6; first++) {
      for (let second = first; second < SERIES + 6; second++) {
        let count = -1;
        const verdicts = await new Client(module, () =>
          ++count < first ? 0 : count < second ? 1 : 2,
        ).verdicts(3);
        if (verdicts.includes("refused") || verdicts[2] !== "used") return false;
      }
    }
    return true;
  },
} satisfies Record<string, (module: Module) => Promise<boolean>>;

const TITLES = Object.keys(CLAIMS) as (keyof typeof CLAIMS)[];

describe("an address with several servers", () => {
  test.each(TITLES)("%s", async (title) => {
    expect(await CLAIMS[title](real)).toBe(true);
  });

  test.each([
    ["the second connection is ignored", 0, "[second, ...this.#probeAddresses()]", "this.#probeAddresses()"],
    ["a return is ignored", 1, "turns.includes(found)", "false"],
    ["two equal connections end a refusal", 2, 'this.#state === "suspect" || ', ""],
    ["the IP addresses aren't tried", 3, "[second, ...this.#probeAddresses()]", "[second]"],
    ["only the start is checked", 4, "former === runId ||", "true ||"],
    ["any difference is refused", 5, "(await this.#series) ? SEVERAL : MOVED", "SEVERAL"],
  ])("fails if %s", async (_, claim, text, replacement) => {
    const module = await weakened<Module>("redis/address/several-servers.ts", text, replacement);
    expect(await CLAIMS[TITLES[claim]!](module)).toBe(false);
  });

  test.each<[string, Server[], Server[]]>([
    ["each client stays on one server, as with affinity, or two that take turns at a balancer", [0], [1]],
    ["only the first two connections of each client agree", [0, 0, 1, 0, 1], [1, 1, 0, 1, 0]],
    ["each second connection shows nothing", [0, undefined, 1], [1, undefined, 0]],
  ])("lets two clients use different servers if %s", async (_, ...routes) => {
    for (const [server, route] of routes.entries()) {
      const client = new Client(real, inTurn(...route));
      expect([await client.dial(), client.led[0]]).toEqual(["used", server]);
    }
  });
});
