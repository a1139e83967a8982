/** Plays a bounded number of events in stages: every order within a stage, and every way in which their requests can arrive. */
import { type Choices, type EventKind, EVENTS, nameOfServer } from "./events.ts";
import { type Message, type Setting, type State, World } from "./world.ts";

/** `delay`: the requests that don't arrive at once may do so at any later moment, and are otherwise lost. `mute`: the replies are lost. */
type Budget = Readonly<Partial<Record<EventKind | "delay" | "mute", number>>>;

export interface Theme extends Choices {
  /** The servers that a request may reach at once. */
  readonly reaches: readonly (readonly number[])[];
  /** How often each event may happen in each stage, at most. */
  readonly stages: readonly Budget[];
  /** What has happened before the search. */
  readonly before?: (world: World) => void;
}

export interface Outcome {
  readonly states: number;
  /** The most leases that had begun in one state. */
  readonly leases: number;
  /** The violation, and the events that lead to it. */
  readonly counterexample?: string;
}

type Step = readonly [name: string, state: State, spent: readonly (keyof Budget)[]];

export function search(setting: Setting, theme: Theme): Outcome {
  const seen = new Set<string>();
  let leases = 0;
  function visit(state: State, stage: number, budget = theme.stages[stage]): string[] | undefined {
    if (state.violation !== undefined) return [state.violation];
    const text = JSON.stringify(state);
    if (budget === undefined || seen.size === seen.add(`${text}${stage}${Object.values(budget).join()}`).size)
      return undefined;
    leases = Math.max(leases, state.leases.filter(({ fence }) => fence > 0).length);
    for (const [name, next, spent] of stepsFrom(
      () => new World(setting, JSON.parse(text) as State),
      theme,
      budget,
    )) {
      const left = { ...budget, ...Object.fromEntries(spent.map((kind) => [kind, (budget[kind] ?? 0) - 1])) };
      const rest = visit(next, stage, left);
      if (rest !== undefined) return [name, ...rest];
    }
    return visit(state, stage + 1);
  }
  const start = new World(setting);
  theme.before?.(start);
  const events = visit(start.state, 0);
  return { states: seen.size, leases, ...(events && { counterexample: events.join("; ") }) };
}

function* stepsFrom(copy: () => World, theme: Theme, budget: Budget): Generator<Step> {
  const world = copy();
  for (const [index, { server }] of world.state.messages.entries()) {
    const next = copy();
    next.deliver(next.state.messages.splice(index, 1)[0] as Message)();
    yield [`a late request reaches ${nameOfServer(server)}`, next.state, []];
  }
  const kinds = (Object.keys(EVENTS) as EventKind[]).filter((kind) => (budget[kind] ?? 0) > 0);
  const flaws = [undefined, ...(["delay", "mute"] as const).filter((flaw) => (budget[flaw] ?? 0) > 0)];
  for (const kind of kinds)
    for (const [name, happen] of EVENTS[kind](world, theme))
      ways: for (const reach of theme.reaches)
        for (const flaw of flaws) {
          const next = copy();
          const messages = happen(next) ?? [];
          // A request to one server arrives at once, or is delayed.
          const arrives = ({ server }: Message) =>
            messages.length > 1 ? reach.includes(server) : flaw !== "delay";
          for (const message of messages.filter(arrives)) {
            const read = next.deliver(message);
            if (flaw !== "mute") read();
          }
          if (flaw === "delay") next.state.messages.push(...messages.filter((message) => !arrives(message)));
          const where = messages.length > 1 ? ` on ${reach.map(nameOfServer).join("")}` : "";
          yield [`${name}${where}${flaw ? ` (${flaw})` : ""}`, next.state, flaw ? [kind, flaw] : [kind]];
          if (messages.length === 0) break ways;
        }
}
