/** An async context that exists only while a body runs in it. */
import { AsyncLocalStorage } from "node:async_hooks";

/**
 * Before Node 24, an enabled `AsyncLocalStorage` hooks every promise of the process, which makes each `await` three to five times slower.
 * Turning it on and off costs about 1 µs.
 */
export class BodyContext<Store> {
  readonly #storage = new AsyncLocalStorage<Store>();
  #running = 0;

  /** Work that outlives its body may or may not still see that body's store. */
  get store(): Store | undefined {
    return this.#storage.getStore();
  }

  /** Call `end` once the body has settled, even if this throws. */
  begin<T>(store: Store, body: () => T): T {
    this.#running++;
    return this.#storage.run(store, body);
  }

  end(): void {
    if (--this.#running === 0 && HOOKS_PROMISES) this.#storage.disable();
  }
}

/** Only the implementation that hooks promises has this field. The others cost nothing, and `disable` throws in Cloudflare Workers. */
const HOOKS_PROMISES = "enabled" in new AsyncLocalStorage();
