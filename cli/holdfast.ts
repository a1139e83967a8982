/** Dispatches to the commands, one per file. They share command.ts, flags.ts and terminal.ts. */
import { hideSecrets } from "../lab/hide-secrets.ts";
import { messageOf, printable, shown } from "../src/for-cli.ts";
import type { Command } from "./command.ts";
import { EXIT, exitCodeFor, UsageError } from "./exit.ts";
import { handleBrokenPipes } from "./output/broken-pipe.ts";
import { terminal } from "./output/terminal.ts";

interface Entry {
  readonly name: string;
  /** Shown by --help. */
  readonly summary: string;
  /** Commands load on demand to keep startup fast. */
  readonly load: () => Promise<Command>;
}

const COMMANDS: readonly Entry[] = [
  {
    name: "run",
    summary: "run a command under a lock, and stop it if the lock is lost",
    load: async () => (await import("./commands/run.ts")).runCommand,
  },
  {
    name: "lead",
    summary: "elect one of several machines to run a command",
    load: async () => (await import("./commands/lead.ts")).leadCommand,
  },
  {
    name: "hold",
    summary: "hold a lock until Ctrl-C, or until stdin ends",
    load: async () => (await import("./commands/hold.ts")).holdCommand,
  },
  {
    name: "list",
    summary: "show every lock: owner, age, fence, waiting clients",
    load: async () => (await import("./commands/list.ts")).listCommand,
  },
  {
    name: "top",
    summary: "show nodes and locks live",
    load: async () => (await import("./commands/top/top.ts")).topCommand,
  },
  {
    name: "serve",
    summary: "show nodes and locks on a web page, with metrics",
    load: async () => (await import("./commands/serve/serve.ts")).serveCommand,
  },
  {
    name: "inspect",
    summary: "show the holder of a key, as each node reports it",
    load: async () => (await import("./commands/inspect/inspect.ts")).inspectCommand,
  },
  {
    name: "watch",
    summary: "show the holder of a key live",
    load: async () => (await import("./commands/watch.ts")).watchCommand,
  },
  {
    name: "release",
    summary: "release a lock whose holder is dead",
    load: async () => (await import("./commands/release.ts")).releaseCommand,
  },
  {
    name: "init",
    summary: "declare your nodes new, so that they vote at once",
    load: async () => (await import("./commands/init/init.ts")).initCommand,
  },
  {
    name: "doctor",
    summary: "check the nodes, and whether a lock can be taken now",
    load: async () => (await import("./commands/doctor.ts")).doctorCommand,
  },
  {
    name: "ok-to-stop",
    summary: "say whether a server of a quorum may stop, or wait for that",
    load: async () => (await import("./commands/ok-to-stop.ts")).okToStopCommand,
  },
  {
    name: "bench",
    summary: "measure latency and throughput of locks on your nodes",
    load: async () => (await import("./commands/bench/bench.ts")).benchCommand,
  },
  {
    name: "demo",
    summary: "show a lock survive killed servers, in 12 s",
    load: async () => (await import("./commands/demo.ts")).demoCommand,
  },
  {
    name: "chaos",
    summary: "break real servers under locks; --modes compares the modes",
    load: async () => (await import("./commands/lab-commands.ts")).chaosEntry,
  },
  {
    name: "sim",
    summary: "break simulated servers under locks, a thousand times",
    load: async () => (await import("./commands/lab-commands.ts")).simEntry,
  },
];

interface Manifest {
  readonly version: string;
}

/** Resolves to the exit code. */
export async function holdfast([name, ...args]: readonly string[], { version }: Manifest): Promise<number> {
  hideSecrets();
  handleBrokenPipes();
  const out = terminal();
  if (name === undefined || ["help", "--help", "-h"].includes(name)) {
    out.line(await helpText(args[0], version));
    return name === undefined ? EXIT.usage : EXIT.ok;
  }
  if (name === "--version" || name === "-v") {
    out.line(version);
    return EXIT.ok;
  }
  const entry = COMMANDS.find((each) => each.name === name);
  if (entry === undefined) {
    out.error(`holdfast: unknown command ${shown(name)}\nTry holdfast --help.`);
    return EXIT.usage;
  }
  const command = await entry.load();
  const asksForHelp = args[0] === "--help" || args[0] === "-h";
  if (asksForHelp && command.ownHelp !== true) {
    out.line(command.help);
    return EXIT.ok;
  }
  try {
    return await command.run(args, out);
  } catch (error) {
    const hint = error instanceof UsageError ? `\nTry holdfast ${name} --help.` : "";
    // Keep the line breaks, but escape control characters: other libraries' errors may contain any.
    const lines = messageOf(error).split("\n").map(printable);
    out.error(`holdfast ${name}: ${lines.join("\n")}${hint}`);
    return exitCodeFor(error);
  }
}

async function helpText(commandName: string | undefined, version: string): Promise<string> {
  const entry = COMMANDS.find(({ name }) => name === commandName);
  return entry === undefined ? mainHelp(version) : (await entry.load()).help;
}

function mainHelp(version: string): string {
  const width = Math.max(...COMMANDS.map(({ name }) => name.length));
  return `holdfast ${version}: distributed locks on Redis and Valkey

usage: holdfast <command> [options]

commands
${COMMANDS.map(({ name, summary }) => `  ${name.padEnd(width)}  ${summary}`).join("\n")}

your Redis servers, in the order of precedence
  --nodes URL,URL,URL   redis:// or valkey://, with TLS rediss:// or valkeys://
                        one URL: single, more: quorum
  --mode MODE           quorum, single or cluster, whatever the number of nodes
  --ttl 10s             the lock expires after this time unless it is extended
  environment           HOLDFAST_NODES, HOLDFAST_MODE, HOLDFAST_TTL_MS and the
                        others of loadConfig(); in tests, new servers lock at
                        once with HOLDFAST_DEFAULT_GUARD=trust
  --config FILE         a JSON file with the options of createLocker (or
                        HOLDFAST_CONFIG)

output
  --json                JSON, for programs
  NO_COLOR=1            no colours
  HOLDFAST_DEBUG=1      every event of the library, on stderr

exit codes
  0    done
  ${EXIT.failed}    a check failed, or a lock was not released
  ${EXIT.usage}    wrong arguments or options
  ${EXIT.unreachable}   too few nodes answered
  ${EXIT.lost}   run, hold: the lock was lost; run has stopped your command
  ${EXIT.held}   another client holds the lock
  130  Ctrl-C
  run has the exit code of your command, or 128 + n if signal n ended it

holdfast help <command> lists the flags of one command.`;
}
