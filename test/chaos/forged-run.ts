/** Runs with hand-written claims and faults, judged by the real referee. */
import { ClientHistory } from "../../lab/chaos/client/client-history.ts";
import type { Observed } from "../../lab/chaos/run/course.ts";
import { Journal } from "../../lab/chaos/run/journal.ts";
import type { Stall } from "../../lab/chaos/machine/stalls.ts";
import type { PlayedScenario } from "../../lab/chaos/results/result.ts";
import { judge } from "../../lab/chaos/judge/verdict.ts";
import type { HistoryEvent } from "../../lab/history/history.ts";

interface Forged extends Partial<Observed> {
  readonly claims?: readonly ForgedClaim[];
  readonly events?: readonly HistoryEvent[];
  readonly stalls?: readonly Stall[];
  readonly judgesWork?: boolean;
}

type ForgedClaim = readonly [
  client: string,
  from: number,
  to: number,
  more?: { until?: number; askedAt?: number; fence?: number },
];

export function forgedRun({
  claims = [],
  events = [],
  stalls = [],
  judgesWork = false,
  ...observed
}: Forged): PlayedScenario {
  const [journal, now] = [new Journal(), () => 21_110];
  for (const event of events) journal.add(event);
  claims.forEach(([client, at, to, more], life) => {
    const history = new ClientHistory({ client, life: life + 1, now, record: (event) => journal.add(event) });
    history
      .claim({ key: "k", at, askedAt: at, until: Infinity, fence: undefined, ...more })
      .end(undefined, to);
  });
  const clients = [...new Set(claims.map(([client]) => client))];
  const scenario = { name: "forged", title: "", work: { kind: "mutex" }, steps: [], expect: {} } as const;
  return judge(
    { nodes: ["n1"], clients, journal, troubles: [], defects: [], notes: [], stalls, judgesWork, now },
    { scenario, seed: "7", startedAt: 0, promises: ["S1", "S2", "S3"], waits: [], ...observed },
  );
}
