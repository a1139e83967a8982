/** The tables that `npm run bench` prints, and with `--write` puts into the manual. */
import { counted } from "../../src/support/text.ts";
import type { FirstLocks } from "../round-trips/first-lock.ts";
import { PEERS, SHOWN } from "./contestants.ts";
import type { Place, ServiceCosts } from "./service.ts";
import { bestPeerOf, fastestFirst, type Run, type Throughput } from "./throughput.ts";
import { perSecond } from "./work.ts";

/** The first row has the headings. */
export type Table = readonly (readonly string[])[];

function figure(value: number, digits = 0, unit = ""): string {
  return (
    value.toLocaleString("en-US", { minimumFractionDigits: digits, maximumFractionDigits: digits }) + unit
  );
}

const ms = (value: number): string => figure(value, value < 10 ? 2 : 0, " ms");
const rate = (run: Run): string => figure(Number(perSecond(run).toPrecision(3)));

const LOAD = ["Servers", "Locks in flight"];
const loadOf = ({ nodes, atOnce }: Throughput) => [String(nodes), String(atOnce)];

export function throughputTable(all: readonly Throughput[]): Table {
  const rows = all.map((each) => {
    const best = bestPeerOf(each);
    return [
      ...loadOf(each),
      rate(each.ours),
      rate(best),
      best.name,
      figure(perSecond(each.ours) / perSecond(best), 2),
    ];
  });
  return [[...LOAD, "holdfast, per second", "Fastest other", "Which", "Ratio"], ...rows];
}

export function cpuTable(all: readonly Throughput[]): Table {
  const perLock = ({ done, cpuUs, serverCpuUs }: Run) =>
    [cpuUs, serverCpuUs].map((us) => figure(us / done, 0, " µs"));
  return [
    [...LOAD, "holdfast's client", "Its servers", "Fastest other's client", "Its servers"],
    ...all.map((each) => [...loadOf(each), ...perLock(each.ours), ...perLock(bestPeerOf(each))]),
  ];
}

/** holdfast's rate divided by each library's better heat. A star marks pipelining. */
export function heatsTable(all: readonly Throughput[]): Table {
  const cell = (peer: string, { ours, heats }: Throughput): string => {
    const best = fastestFirst(heats).find(({ name }) => name.startsWith(peer))!;
    return `${figure(perSecond(ours) / perSecond(best), 2)}${best.name === peer ? " " : "*"}`;
  };
  return [
    ["Servers × in flight", ...all.map((each) => `${loadOf(each).join("×")} `)],
    ...PEERS.map((peer) => [peer, ...all.map((each) => cell(peer, each))]),
  ];
}

/** A rate that moves by more between two runs of one library tells more about the machine than about the library. */
const DRIFT_MAX = 1.25;

/** Why a figure of this load should not be published. */
export function doubtsAbout(each: Throughput): string[] {
  const load = `${counted(each.nodes, "server")}, ${each.atOnce} in flight`;
  const { name, drift } = bestPeerOf(each);
  const failures = [each.ours, ...each.heats, ...each.finals].filter(({ failed }) => failed > 0);
  return [
    ...failures.map((run) => `${load}: ${counted(run.failed, "call")} of ${run.name} failed`),
    ...(drift > DRIFT_MAX
      ? [`${load}: the two runs of ${name} differ by a factor of ${figure(drift, 2)}`]
      : []),
  ];
}

const TIMES = [...SHOWN, "Times the fastest"];

function timeRow(
  label: string,
  { libraries }: ServiceCosts,
  of: keyof ServiceCosts["libraries"][number],
): string[] {
  const [ours = NaN, ...others] = libraries.map((medians) => medians[of]);
  return [label, ...[ours, ...others].map(ms), figure(ours / Math.min(...others), 2)];
}

const where = ({ tripsMs }: Place): string =>
  `${counted(tripsMs.length, "server")}, ${tripsMs[0] ? `${tripsMs[0]} ms away` : "near"}`;

export function serviceTable(all: readonly ServiceCosts[]): Table {
  return [
    ["Median", ...TIMES],
    ...all.map((costs) => timeRow(`\`using\`, ${where(costs.place)}`, costs, "usingMs")),
    ...all.map((costs) => timeRow(`First lock, ${where(costs.place)}`, costs, "firstLockMs")),
  ];
}

export function wholeProcessTable(all: readonly ServiceCosts[]): Table {
  const rows = all
    .filter(({ place }) => place.tripsMs[0] === 0)
    .flatMap((costs) => {
      const servers = counted(costs.place.tripsMs.length, "server");
      return [timeRow(`Time, ${servers}`, costs, "wholeMs"), timeRow(`CPU time, ${servers}`, costs, "cpuMs")];
    });
  return [["From start to exit", ...TIMES], ...rows];
}

export function regionsTable(all: readonly ServiceCosts[]): Table {
  const rows = all.map((costs) => timeRow(`${costs.place.tripsMs.join(", ")} ms`, costs, "usingMs"));
  return [["Round trips", ...TIMES], ...rows];
}

export function roundTripsTable(first: FirstLocks, idlePerMonth: readonly number[]): Table {
  return [
    ["On one server", ...SHOWN],
    ["Round trips to the first lock", ...first.roundTrips.map(String)],
    ["The same without ioredis's handshake", ...first.withoutHandshake.map(String)],
    ...first.timed.map(({ roundTripMs, mediansMs }) => [
      `First lock, ${roundTripMs} ms away`,
      ...mediansMs.map(ms),
    ]),
    ["Commands of an idle process in a month", ...idlePerMonth.map((count) => figure(count))],
  ];
}
