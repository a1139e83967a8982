/** What a scenario tests. Only this file asks which kind that is: other code reads how the subject starts, stops and is judged. */
import { lockerOptionsOf, withLibraryDefaults } from "../definition/locker-options.ts";
import type { LockerPlan, OwnScenario } from "../definition/scenario.ts";
import {
  APPLICATION_STANDARD,
  BUILT_IN_STANDARD,
  type Standard,
  WORKER_STANDARD,
} from "../judge/standards.ts";
import type { Access } from "../real/access.ts";
import type { RealWorldOptions } from "../real/options.ts";
import { type Copy, variablesFor } from "../real/variables.ts";
import { APPLICATION_CONDUCT, BUILT_IN_CONDUCT, type Conduct, WORKER_CONDUCT } from "../run/conduct.ts";
import type { Course } from "../run/course.ts";
import type { SubjectFacts, World } from "../run/world.ts";
import type { Launcher } from "./client.ts";
import { launchAdapter, launchClient, launchProgram } from "./launch.ts";

export interface Subject extends SubjectFacts {
  /** Starts one client in a real world. */
  readonly launch: Launcher;
  /** Leads a user's Node.js code to the servers. Such code is observed from inside: its sockets are rerouted, and it can be caught in a hold. */
  readonly variablesIn?: (scenario: OwnScenario, access: Access, copy?: Copy) => Record<string, string>;
  readonly conduct: Conduct;
  readonly standard: Standard;
  /** Why it cannot run on a virtual clock. */
  readonly notSimulated?: string;
  /** Why it cannot run on this machine. */
  readonly obstacle?: () => string | undefined;
  /** Replaces the servers that the scenario describes. */
  readonly servers?: RealWorldOptions;
  /** Replaces the scenario's steps. */
  readonly script?: (world: World) => Course;
}

/** A world as the runner sees it: with all of its subject. */
export interface SubjectWorld extends World {
  readonly subject: Subject;
}

const BUILT_IN: Subject = {
  launch: launchClient,
  optionsIn: lockerOptionsOf,
  conduct: BUILT_IN_CONDUCT,
  standard: BUILT_IN_STANDARD,
};

const WORKER: Subject = {
  ...BUILT_IN,
  variablesIn: (scenario, access, copy) =>
    variablesFor(lockerOptionsOf(scenario) as LockerPlan, access, scenario.work.env, copy),
  conduct: WORKER_CONDUCT,
  standard: WORKER_STANDARD,
};

/** It locks only when it has something to do, and the user's check decides about its data. */
const APPLICATION = { conduct: APPLICATION_CONDUCT, standard: APPLICATION_STANDARD };

/** It is tested as it is: it gets only the options that the scenario names, and has the library's defaults for the rest. */
const PROGRAM: Subject = {
  ...APPLICATION,
  launch: launchProgram,
  optionsIn: ({ locker = {} }) => lockerOptionsOf({ locker: withLibraryDefaults(locker) }),
  variablesIn: (scenario, access, copy) =>
    variablesFor(
      { ...scenario.locker, mode: lockerOptionsOf(scenario).mode },
      access,
      scenario.work.env,
      copy,
    ),
  notSimulated: "a program is a real process, so it cannot run on a virtual clock",
  obstacle: () =>
    process.platform === "win32" ? "a program needs process groups, which Windows lacks" : undefined,
};

export const ADAPTER: Subject = {
  launch: launchAdapter,
  optionsIn: lockerOptionsOf,
  conduct: WORKER_CONDUCT,
  standard: WORKER_STANDARD,
  notSimulated: "an adapter is a real process, so it cannot run on a virtual clock",
};

/** A scenario that this package has made for a compared lock brings its subject. No user can write this key. */
export const SUBJECT: unique symbol = Symbol("subject");

type Described = Pick<OwnScenario, "work"> &
  Partial<Pick<OwnScenario, "expect">> & { readonly [SUBJECT]?: (scenario: never) => Subject };

export function subjectOf(scenario: Described): Subject {
  const { work, expect, [SUBJECT]: own } = scenario;
  if (own !== undefined) return own(scenario as never);
  if (work.program !== undefined) return PROGRAM;
  if (work.command !== undefined) return ADAPTER;
  if (work.module === undefined) return BUILT_IN;
  return { ...WORKER, ...(expect?.asApplication === true && APPLICATION), module: work.module };
}

/** An application's scenarios work on the user's data, which servers of different scenarios would not protect from each other. */
export function sharesData(scenario: Described): boolean {
  return subjectOf(scenario).conduct === APPLICATION_CONDUCT;
}
