/** The keys of `@OncePer`. Inherited methods, equal class names or minified ones could give two jobs one lock, and one would never run. */
import { ConfigError } from "../../errors.ts";
import { shownName } from "../../support/text.ts";

type Class = { readonly name: string };

export interface Job {
  /** The class that declares the method. */
  readonly owner: Class;
  readonly method: string;
  /** The explicit key, if any. */
  readonly key: string | undefined;
}

/** The jobs of one application, each with the classes that run it. */
export class JobNames {
  readonly #classes = new Map<Job, Set<Class>>();
  #isStarted = false;

  add(job: Job, by: Class): void {
    const classes = this.#classes.get(job) ?? new Set();
    this.#classes.set(job, classes.add(by));
    if (this.#isStarted) this.check();
  }

  /** `<class>.<method>` with the declaring class, unless several classes inherit the method: each then uses its own name. */
  keyOf(job: Job, by: Class): string {
    const isShared = (this.#classes.get(job)?.size ?? 0) > 1;
    return job.key ?? `${(isShared ? by : job.owner).name}.${job.method}`;
  }

  /** Called at startup, once all classes are known. Only separate methods with explicit keys may share a lock. */
  check(): void {
    this.#isStarted = true;
    const known = new Map<string, { readonly job: Job; readonly name: string }>();
    for (const [job, classes] of this.#classes)
      for (const by of classes) {
        const key = this.keyOf(job, by);
        const name = `${by.name}.${job.method}`;
        const other = known.get(key);
        known.set(key, { job, name });
        if (other === undefined) continue;
        const isSharedOnPurpose = other.job !== job && other.job.key === key && job.key === key;
        if (isSharedOnPurpose) continue;
        const place = other.job === job ? ", in a method of each class" : "";
        throw new ConfigError(
          `two jobs with @OncePer share the lock ${shownName(key)}, so only one would run: ${other.name} and ${name}. ` +
            `Give each its own key${place}, as in @OncePer("day", "invoices:remind")`,
        );
      }
  }
}
