/** `holdfast/nestjs`: an injectable locker and method decorators, for Nest 8 and later. */
import { AsyncLocalStorage } from "node:async_hooks";

import {
  type ArgumentsHost,
  Catch,
  ConsoleLogger,
  type DynamicModule,
  type FactoryProvider,
  Global,
  HttpException,
  Inject,
  Logger,
  Module,
  type ModuleMetadata,
} from "@nestjs/common";
import { ApplicationConfig, BaseExceptionFilter, HttpAdapterHost, ModulesContainer } from "@nestjs/core";

import { warnOfSurplus } from "../../call-forms.ts";
import { checkKey } from "../../locker/call.ts";
import type { UsingOptions } from "../../options/call-options.ts";
import { warn } from "../../support/callbacks.ts";
import { ConfigError, HoldfastError } from "../../errors.ts";
import type { Lease } from "../../lease/lease.ts";
import { checkBody } from "../../locker/deferred-work.ts";
import { Locker } from "../../locker/locker.ts";
import { maxHoldMsOf, type OncePerOptions, periodMsOf } from "../../recipes/periods/once-per.ts";
import type { LockerOptions, Period } from "../../options/options.ts";
import { answerTo, applicationLocker } from "./application.ts";
import { type Job, JobNames } from "./job-names.ts";
import { callLocked } from "./nest-observables.ts";

export { Locker };

/** Nest's usual `useFactory`, `inject` and `imports`, for the locker's options. */
export interface HoldfastAsyncOptions
  extends Pick<ModuleMetadata, "imports">, Pick<FactoryProvider<LockerOptions>, "inject" | "useFactory"> {}

/** A test may override the provider with a fake that has only the calls which its services make. */
type GivenLocker = Partial<Locker>;

const halfClosed = new WeakSet<GivenLocker>();

/** Nest 10 shuts the farthest module down first, Nest 11 last. So there is a module at each end, and the later one closes the locker. */
async function closeIfLast(locker: GivenLocker): Promise<void> {
  if (halfClosed.delete(locker)) await locker.close?.();
  else halfClosed.add(locker);
}

/** Starts last, so the locker connects only once startup can no longer fail. */
class NearestModule {
  readonly locker!: GivenLocker;

  onApplicationBootstrap(): void {
    this.locker.nodes?.();
  }

  onApplicationShutdown(): Promise<void> {
    return closeIfLast(this.locker);
  }
}
Inject(Locker)(NearestModule.prototype, "locker");
Module({})(NearestModule);

/**
 * Provides one locker to all modules; inject it with `constructor(private locker: Locker)`. It connects on first use or after startup. With
 * `app.enableShutdownHooks()` it closes last, after open requests and other modules' hooks.
 *
 * A lock timeout becomes 409 and a missing quorum 503, unless one of your filters catches the error.
 *
 * @example
 * import { HoldfastModule } from "holdfast/nestjs";
 *
 * const imports = [HoldfastModule.forRoot({ mode: "memory" })]; // In the root module.
 * console.log(imports.length);
 */
export class HoldfastModule {
  /** @internal */
  readonly locker!: Locker;

  /** @internal */
  constructor(modules: ModulesContainer, config: ApplicationConfig, http: HttpAdapterHost) {
    // Nest 8 added this class.
    if (ConsoleLogger === undefined)
      warn(
        "holdfast/nestjs supports Nest 8 and later. With this older version, the locker may close before your shutdown hooks run",
        "HOLDFAST_PEER_VERSION",
      );
    for (const module of modules.values())
      if (module.metatype === HoldfastModule) module.distance = Infinity;
      else if (module.metatype === NearestModule) module.distance = -1;
    // Nest tries the first filter last.
    config.getGlobalFilters().unshift(new LockErrorFilter(http));
  }

  /** The module with these options. */
  static forRoot(options: LockerOptions): DynamicModule {
    warnOfSurplus("forRoot", ["options"], arguments);
    return HoldfastModule.forRootAsync({ useFactory: () => options });
  }

  /** The module with options from other providers. */
  static forRootAsync({ imports = [], inject = [], useFactory }: HoldfastAsyncOptions): DynamicModule {
    warnOfSurplus("forRootAsync", ["options"], arguments);
    const make = async (...given: unknown[]) => applicationLocker(await useFactory(...given));
    const providers = [{ provide: Locker, inject, useFactory: make }];
    return { module: HoldfastModule, imports: [...imports, NearestModule], providers, exports: [Locker] };
  }

  /** @internal All providers exist, and no job has started. */
  onModuleInit(): void {
    jobNamesOf(this.locker).check();
  }

  /** @internal */
  onApplicationShutdown(): Promise<void> {
    return closeIfLast(this.locker);
  }
}
Inject(Locker)(HoldfastModule.prototype, "locker");
for (const [index, core] of [ModulesContainer, ApplicationConfig, HttpAdapterHost].entries())
  Inject(core)(HoldfastModule, undefined, index);
Global()(HoldfastModule);
Module({})(HoldfastModule);

/** Responds like `holdfast/fastify`. Other errors and transports get Nest's default handling. */
class LockErrorFilter extends BaseExceptionFilter {
  /** The host, not its adapter: tests choose the adapter after modules are created. */
  protected override readonly httpAdapterHost: HttpAdapterHost;
  readonly #log = new Logger("Holdfast");

  constructor(http: HttpAdapterHost) {
    super();
    this.httpAdapterHost = http;
  }

  override catch(error: Error, host: ArgumentsHost): void {
    if (host.getType() !== "http") return;
    const answer = answerTo(error);
    const isAnswer = answer !== undefined && answer.statusCode !== 500;
    if (isAnswer) this.#log[answer.statusCode === 503 ? "error" : "debug"](error.message);
    const exception = isAnswer ? new HttpException(answer, answer.statusCode, { cause: error }) : error;
    // oxlint-disable-next-line promise/valid-params -- A Nest filter, not a promise.
    super.catch(exception, host);
  }
}
Catch(HoldfastError)(LockErrorFilter);

/** A decorator for async methods whose arguments start with `Args`. */
export type AsyncMethodDecorator<Args extends readonly unknown[] = []> = <
  Method extends (...args: [...Args, ...never[]]) => Promise<unknown>,
>(
  target: object,
  name: string | symbol,
  descriptor: TypedPropertyDescriptor<Method>,
) => void;

/**
 * Runs the method inside `locker.using`. `keyOf` maps the call's arguments to one or more keys; `currentLease()` returns the lease.
 *
 * If the method resolves to an Observable, the lock is held until that ends or is unsubscribed, and a lost lease ends it with
 * `LeaseLostError`. A second subscription takes the lock again, and so does a first one that comes more than 1 s late. Only a Subject
 * that the service already had in a field is returned as it is, after the release, and with a warning.
 *
 * @example
 * import { Locked } from "holdfast/nestjs";
 *
 * // For an async method whose first argument is an invoice id:
 * const OneForEachInvoice = Locked((id: string) => `invoice:${id}`, { waitMs: 30_000 });
 * console.log(typeof OneForEachInvoice);
 */
export function Locked<Args extends readonly unknown[]>(
  keyOf: (...args: Args) => string | readonly string[],
  options: UsingOptions = {},
): AsyncMethodDecorator<Args> {
  warnOfSurplus("Locked", ["keyOf", "options"], arguments);
  return (target, name, descriptor) =>
    wrapInLock(target, name, descriptor, ({ locker }, _, args) => {
      const keys = keyOf(...(args as unknown as Args));
      return (run) => locker().using(keys, options, run);
    });
}

/**
 * Runs the method inside `locker.oncePer`, for `@Cron` and `@Interval`. In other processes the call returns undefined. Throws for an
 * invalid period.
 *
 * The default key is `<class>.<method>`; if several services inherit the method, each uses its own class name. Startup fails if two jobs
 * would share a key. Pass a key if class names are minified, or if your processes load different subclasses.
 *
 * @example
 * import { OncePer } from "holdfast/nestjs";
 *
 * // For an async method, below the decorator that schedules it:
 * const OnOneMachine = OncePer("hour", "invoices:remind", { maxHoldMs: 600_000 });
 * console.log(typeof OnOneMachine);
 */
export function OncePer(period: Period, key?: string, options?: OncePerOptions): AsyncMethodDecorator {
  warnOfSurplus("OncePer", ["period", "key", "options"], arguments);
  maxHoldMsOf(options ?? {}, periodMsOf(period));
  if (key !== undefined) checkKey(key, [""]);
  return (target, name, descriptor) => {
    const job = { key, owner: target.constructor, method: String(name) };
    jobs.set(target, [...(jobs.get(target) ?? []), job]);
    wrapInLock(target, name, descriptor, ({ locker, keyOf }, object) => async (run) => {
      const outer = running.getStore();
      // An override and the `super` method that it calls are one job.
      const isSuper = outer?.object === object && outer.method === job.method && outer.owner !== job.owner;
      if (isSuper && outer.lease?.isHeld?.() !== false) return run(outer.lease as Lease);
      const runJob = (lease: Lease) => running.run({ ...job, object, lease }, run, lease);
      // A mock may compare its arguments, so absent options stay absent.
      const outcome = await (options
        ? locker().oncePer(period, keyOf(job), options, runJob)
        : locker().oncePer(period, keyOf(job), runJob));
      return outcome.ran ? outcome.value : undefined;
    });
  };
}

const leases = new AsyncLocalStorage<Lease>();
const running = new AsyncLocalStorage<Job & { readonly object: object; readonly lease?: Partial<Lease> }>();

/** The lease of the enclosing `@Locked` or `@OncePer` method, found by async context. */
export function currentLease(): Lease | undefined {
  return leases.getStore();
}

const LOCKER = Symbol("holdfast.locker");
const BINDING = Symbol("holdfast.binding");
/** The `@OncePer` methods that each prototype declares. */
const jobs = new WeakMap<object, Job[]>();
const names = new WeakMap<Locker, JobNames>();

function jobNamesOf(locker: Locker): JobNames {
  const found = names.get(locker) ?? new JobNames();
  names.set(locker, found);
  return found;
}

/** Own and inherited jobs. A decorated override replaces the job it overrides. */
function jobsOfPrototype(target: object | null): Job[] {
  if (target === null) return [];
  const own = jobs.get(target) ?? [];
  const inherited = jobsOfPrototype(Reflect.getPrototypeOf(target));
  return [...own, ...inherited.filter((job) => !own.some(({ method }) => method === job.method))];
}

/** What an object's decorated methods need. Functions, because they survive a deep copy or a deep Proxy unchanged. */
interface Binding {
  readonly locker: () => Locker;
  readonly keyOf: (job: Job) => string;
}

interface Bound {
  [BINDING]?: Binding;
}

/**
 * Nest injects the locker through this setter before startup, which registers the object's jobs. The binding is an ordinary property, so a
 * Proxy or a copy of the object has it too, and so does an object that inherits from it.
 */
const INJECTED: PropertyDescriptor & ThisType<Bound> = {
  get() {
    return this[BINDING]?.locker();
  },
  set(locker: Locker) {
    // Not `this.constructor`: a Proxy may bind every function, which renames the class.
    const type = Reflect.getPrototypeOf(this)?.constructor ?? Object;
    this[BINDING] = { locker: () => locker, keyOf: (job) => jobNamesOf(locker).keyOf(job, type) };
    for (const job of jobsOfPrototype(Reflect.getPrototypeOf(this))) jobNamesOf(locker).add(job, type);
  },
};

/** How one call of a method is locked. */
type LockOf = (
  binding: Binding,
  object: object,
  args: unknown[],
) => (run: (lease: Lease) => Promise<unknown>) => Promise<unknown>;

function wrapInLock(
  target: object,
  name: string | symbol,
  descriptor: { value?: unknown },
  lockOf: LockOf,
): void {
  const method = descriptor.value;
  if (typeof method !== "function") throw new ConfigError(`${String(name)} must be a method`);
  if (!Object.hasOwn(target, LOCKER)) {
    Object.defineProperty(target, LOCKER, INJECTED);
    Inject(Locker)(target, LOCKER);
  }
  const title = `${target.constructor.name}.${String(name)}`;
  const locked = async function (this: Bound | undefined, ...args: unknown[]): Promise<unknown> {
    checkBody(title, method);
    if (this?.[BINDING] === undefined)
      throw new ConfigError(
        `${title} has no locker: let Nest create the object, and import HoldfastModule in the root module`,
      );
    const lock = lockOf(this[BINDING], this, args);
    const call = { title, service: this, run: () => method.apply(this, args) };
    return callLocked(call, async (body) => lock((lease) => leases.run(lease, body, lease)));
  };
  copyMetadata(method, locked);
  descriptor.value = Object.defineProperty(locked, "name", { value: String(name) });
}

/** Added by reflect-metadata, which Nest requires. */
interface Metadata {
  getOwnMetadataKeys(target: object): readonly unknown[];
  getOwnMetadata(key: unknown, target: object): unknown;
  defineMetadata(key: unknown, value: unknown, target: object): void;
}

/** Preserves the metadata of inner decorators such as `@Cron`. */
function copyMetadata(from: object, to: object): void {
  const metadata = Reflect as unknown as Metadata;
  for (const key of metadata.getOwnMetadataKeys(from))
    metadata.defineMetadata(key, metadata.getOwnMetadata(key, from), to);
}
