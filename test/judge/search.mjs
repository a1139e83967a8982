/**
 * A linearizability search (Wing and Gong, with Lowe's memoisation): finds an order of operations that fits their time bounds and
 * a sequential model. A permanent refusal prunes a path immediately; otherwise 100 concurrent calls would be intractable.
 */

/**
 * @template State
 * @typedef {object} Operation
 * @property {number} from The operation happened at this time or later.
 * @property {number} to The operation happened at this time or earlier.
 * @property {(state: State) => State | Refusal} on The next state, or the reason why the object does not allow the operation in this state.
 */

/** Why the model rejects an operation, and which property it would violate. */
export class Refusal {
  /**
   * @param {string} promise
   * @param {string} why
   * @param {boolean} isFinal whether no later state will allow the operation either
   */
  constructor(promise, why, isFinal = false) {
    this.promise = promise;
    this.why = why;
    this.isFinal = isFinal;
  }
}

/**
 * Returns undefined if a valid order exists, or else the deepest refusal and its time.
 *
 * @template State
 * @param {readonly Operation<State>[]} operations
 * @param {State} start plain data, since states are compared as JSON
 * @returns {{ at: number, refusal: Refusal } | undefined}
 */
export function findViolation(operations, start) {
  const list = operations.toSorted((a, b) => a.from - b.from || a.to - b.to);
  /** @type {{ done: Done, state: State }[]} */
  const stack = [{ done: { below: 0, also: [] }, state: start }];
  const seen = new Set();
  let furthest = { count: -1, at: 0, refusal: new Refusal("", "") };
  for (let node = stack.pop(); node !== undefined; node = stack.pop()) {
    const { done, state } = node;
    if (done.below === list.length) return undefined;
    /** @type {typeof stack} */
    const next = [];
    let isHopeless = false;
    for (const index of nextOperations(list, done)) {
      const operation = /** @type {Operation<State>} */ (list[index]);
      const after = operation.on(state);
      if (!(after instanceof Refusal)) {
        next.push({ done: withDone(done, index), state: after });
        continue;
      }
      isHopeless ||= after.isFinal;
      const count = done.below + done.also.length;
      if (count > furthest.count) furthest = { count, at: operation.to, refusal: after };
    }
    if (isHopeless) continue;
    // Reversed, so that the earliest deadline is popped first.
    for (const node of next.toReversed()) {
      const name = JSON.stringify(node);
      if (!seen.has(name)) stack.push(node);
      seen.add(name);
    }
  }
  return furthest;
}

/** @typedef {{ below: number, also: number[] }} Done the applied operations: all with an index under `below`, and those in `also` */

/**
 * The operations that no pending one must precede, earliest deadline first.
 *
 * @param {readonly { from: number, to: number }[]} list
 * @param {Done} done
 */
function nextOperations(list, { below, also }) {
  /** @type {{ index: number, from: number, to: number }[]} */
  const left = [];
  let soonest = Infinity;
  for (let index = below; index < list.length; index++) {
    const operation = list[index];
    if (operation === undefined || operation.from > soonest) break;
    if (also.includes(index)) continue;
    soonest = Math.min(soonest, operation.to);
    left.push({ index, from: operation.from, to: operation.to });
  }
  return left
    .filter(({ from }) => from <= soonest)
    .sort((a, b) => a.to - b.to)
    .map(({ index }) => index);
}

/**
 * @param {Done} done
 * @param {number} index
 * @returns {Done}
 */
function withDone({ below, also }, index) {
  const all = [...also, index].sort((a, b) => a - b);
  while (all[0] === below) {
    all.shift();
    below++;
  }
  return { below, also: all };
}
