/** Collects what `doctor` and `ok-to-stop` judge: the servers of a real locker, their INFO, and a test lock on each. */
import { stuckSlots } from "../cluster/open-slots.ts";
import type { OwnList } from "../fleet/lists/rival-lists.ts";
import type { LockerOptions } from "../options/options.ts";
import type { Settings } from "../options/settings.ts";
import type { SentinelReport } from "../redis/sentinel/report.ts";
import type { DryLocker, Member } from "./dry-locker.ts";
import { type NoticeResult, NoticeTrial } from "./notice-trial.ts";
import { type KeySample, sampleKeys } from "./other-keys.ts";
import { buildOwnList } from "./own-list.ts";
import { ServerLink } from "./server-link.ts";
import { readServer, type ServerReport } from "./server-report.ts";
import { Trial, trialLocker } from "./trial.ts";
import { groupByShard, type NodeHealth } from "./verdict.ts";

export interface CheckedNode {
  readonly server: ServerReport;
  /** Undefined unless Sentinels name the server. */
  readonly sentinels: SentinelReport | undefined;
  readonly keySample?: KeySample | undefined;
  /** The hash slots that it has left half moved (D5). */
  readonly stuckSlots?: readonly number[];
  readonly trial: NodeHealth;
  /** The one that the trial was about. The report may be of an earlier one. */
  readonly incarnation: string | undefined;
  /** P4: what a failover adds to its quarantine. */
  readonly failoverMs: number;
  /** Undefined if no lock was released, or notices are off. */
  readonly notice: NoticeResult | undefined;
}

interface Examination {
  readonly settings: Settings;
  /** Whether all servers wait as new ones, and `init` would find no sign of use (G16). */
  readonly areUnused: boolean;
  /** `list` is the node list of this client; a cluster has none. */
  readonly shards: readonly { shard: string; checked: readonly CheckedNode[]; list: OwnList | undefined }[];
}

interface Visit {
  readonly server: ServerReport;
  readonly sentinels: SentinelReport | undefined;
  readonly keySample: KeySample | undefined;
  readonly stuckSlots: readonly number[];
  readonly noticeTrial: NoticeTrial | undefined;
}

export async function examine(options: LockerOptions, testLockPrefix: string): Promise<Examination> {
  await using locker = trialLocker(options);
  const { settings } = locker;
  const links: ServerLink[] = [];
  const visits = new Map<Member["link"], Promise<Visit>>();
  const visit = ({ link: own }: Member): Promise<Visit> => {
    const known = visits.get(own);
    if (known !== undefined) return known;
    const link = new ServerLink(own.input, settings);
    const visiting = visitServer(link, locker);
    links.push(link);
    visits.set(own, visiting);
    return visiting;
  };
  try {
    // The locker goes first. A visit between its two connections would hide a balancer that takes turns (G18).
    await locker.opened();
    await Promise.all(locker.members().map(visit));
    const noticeTrialOf = async (member: Member) => (await visit(member)).noticeTrial;
    const trial = new Trial(locker, { keyPrefix: settings.keyPrefix + testLockPrefix, noticeTrialOf });
    const checking = (await trial.run(locker.members())).map(async (member) => {
      const { noticeTrial, ...found } = await visit(member);
      const { shard, health, marker, voter } = member;
      const failoverMs = (marker && voter?.server.guard.mandate.extraQuarantineMs(marker)) ?? 0;
      const notice = await noticeTrial?.result();
      return { ...found, shard, trial: health, incarnation: marker?.incarnation, failoverMs, notice };
    });
    const shards = [...groupByShard(await Promise.all(checking))].map(([shard, checked]) => {
      // A cluster has no list of nodes, and its shards have the names of its masters.
      const nodes = settings.shards.find(({ name }) => name === shard)?.nodes;
      const list =
        nodes &&
        buildOwnList(
          nodes,
          checked.map(({ server }) => server),
          settings,
        );
      return { shard, checked, list };
    });
    const lookNew = locker.members().every(({ health }) => health.quarantine?.cause === "new");
    return { settings, shards, areUnused: lookNew && (await locker.findUse()).sign === undefined };
  } finally {
    await Promise.all(links.map((link) => link.close()));
  }
}

async function visitServer(link: ServerLink, { settings, clock }: DryLocker): Promise<Visit> {
  const authority = link.server?.authority;
  const [server, sentinels] = await Promise.all([
    readServer(link),
    authority?.kind === "sentinel" ? authority.report() : undefined,
  ]);
  const keySample = server.trouble === undefined ? await sampleKeys(link) : undefined;
  const hasSlots = settings.mode === "cluster" && server.trouble === undefined;
  return {
    server,
    sentinels,
    keySample,
    stuckSlots: hasSlots ? await stuckSlots(() => link.call("CLUSTER", "NODES"), clock, -Infinity) : [],
    noticeTrial: settings.notify ? await NoticeTrial.subscribed(link) : undefined,
  };
}
