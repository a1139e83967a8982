/** Responds one round trip sooner. */
import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export function addToCart(cart: number, article: string): Promise<void> {
  return locker.using(`cart:${cart}`, { awaitRelease: false }, () => saveArticle(cart, article));
}

// From here on: what your application supplies.
declare function saveArticle(cart: number, article: string): Promise<void>;
