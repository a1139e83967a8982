/**
 * Rendezvous hashing: a key lives on the shard that scores it highest. All releases must agree, so a test pins the numbers.
 * Kernel: one holder and rising fences depend on this file, which gives each key one shard.
 */

/** The returned function gives undefined for keys of different shards: two quorums cannot grant atomically. */
export function rendezvous<Shard extends { readonly name: string }>(
  shards: readonly Shard[],
): (keys: readonly string[]) => Shard | undefined {
  if (shards.length === 1) return () => shards[0];
  // A tie goes to the first name in alphabetical order.
  const sorted = shards.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const hashes = sorted.map(({ name }) => mixed(hashOf(name)));
  const homeOf = (key: string) => {
    // A hash tag counts as in Redis Cluster.
    const keyHash = hashOf(/^[^{]*\{([^}]+)\}/.exec(key)?.[1] ?? key);
    const scores = hashes.map((hash) => mixed(keyHash ^ hash));
    return sorted[scores.indexOf(Math.max(...scores))];
  };
  return (keys) => keys.map(homeOf).reduce((home, other) => (home === other ? home : undefined));
}

/** 32-bit FNV-1a of the UTF-8 bytes. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (const byte of Buffer.from(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}

/** The finalizer of MurmurHash3. */
function mixed(hash: number): number {
  let bits = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}
