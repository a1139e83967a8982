/** `holdfast doctor`: checks each node with a test lock, and says what to fix. */
import {
  counted,
  diagnoseFleet,
  type Finding,
  printableJson,
  type ShardDiagnosis,
  shown,
  type Verdict,
} from "../../src/for-cli.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import { lockerOptions, NODE_FLAGS, parsedFlags, requireNodes } from "../flags.ts";
import { printable, table, wrapText } from "../output/layout.ts";
import type { Terminal } from "../output/terminal.ts";

const HELP = `usage: holdfast doctor [--probe-prefix P] [--json] [--nodes ...]

Reports whether a lock can be taken now, and what to fix if not. Checks of each
node: reachability, role, independence of the others, safety of a failover,
eviction policy, memory, other programs' keys, persistence, clock, right to vote.
Behind Sentinel: what each Sentinel names, and whether ttlMs and quarantineTtlMs
carry a lease through a failover. In a cluster: slots that stay half moved.
Then acquires a test lock on each node, as your clients do, and releases it at
once. Give it their options: the result depends on restartGuard and others.

For a quorum, it also says whether a server may stop. That changes no exit code:
in scripts, use holdfast ok-to-stop.

It begins no quarantine, and leaves no lock behind.

  --probe-prefix P   prefix of the test lock's key, if ACL rules restrict keys
                     (default holdfast-probe:)

exit codes: 0 a lock can be taken now, with warnings at most; ${EXIT.failed} no lock can be
taken now, or another check failed; ${EXIT.unreachable} too few nodes answer`;

export const doctorCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      "probe-prefix": { type: "string", default: "holdfast-probe:" },
    });
    if (positionals.length > 0) throw new UsageError(`unexpected ${shown(positionals[0])}`);
    const diagnoses = await diagnoseFleet(requireNodes(lockerOptions(values)), values["probe-prefix"]);
    if (values.json) out.line(printableJson({ shards: diagnoses }, 2));
    else for (const diagnosis of diagnoses) print(diagnosis, out);
    if (diagnoses.some(({ hasQuorum }) => !hasQuorum)) return EXIT.unreachable;
    const hasFailure = diagnoses.some(({ findings }) => findings.some(({ verdict }) => verdict === "bad"));
    return hasFailure ? EXIT.failed : EXIT.ok;
  },
};

const MARKS: Readonly<Record<Verdict, string>> = { good: "ok", warning: "warn", bad: "FAIL" };

function print({ shard, findings, canLock }: ShardDiagnosis, { columns, paint, ...out }: Terminal): void {
  const line = (text: string): void => out.line(wrapText(text, columns).join("\n"));
  if (shard !== "") line(paint.strong(`shard ${shard}`));
  const subjects = [...new Set(findings.map(({ node }) => node))];
  for (const subject of subjects) {
    line(paint.strong(subject));
    const own = findings.filter(({ node }) => node === subject);
    line(
      table(
        own.map(({ verdict, check, detail }) => [
          `  ${paintedMark(verdict, paint)}`,
          check,
          printable(detail),
        ]),
      ),
    );
    for (const { check, advice } of own)
      if (advice !== undefined) line(paint.dim(`       ${check}: ${advice}`));
  }
  line(`\n${summary(findings, canLock, paint)}`);
}

function summary(findings: readonly Finding[], canLock: boolean, paint: Terminal["paint"]): string {
  const bad = findings.filter(({ verdict }) => verdict === "bad").length;
  const warnings = findings.filter(({ verdict }) => verdict === "warning").length;
  const all = `${counted(bad, "fault")}, ${counted(warnings, "warning")}`;
  const lock = canLock ? "a lock can be taken now" : "no lock can be taken now";
  return bad > 0 ? paint.bad(`${lock}; ${all}`) : paint.good(`${lock}; ${all}`);
}

function paintedMark(verdict: Verdict, paint: Terminal["paint"]): string {
  const mark = MARKS[verdict];
  if (verdict === "good") return paint.good(mark);
  return verdict === "bad" ? paint.bad(mark) : paint.strong(mark);
}
