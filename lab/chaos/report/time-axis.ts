/** A time axis that cuts out long idle periods. */
import { joined, lengthOf, type Span, without } from "../../history/spans.ts";
import type { Label } from "./fluid.ts";

export interface TimeAxis {
  readonly from: number;
  readonly to: number;
  /** The place of a time, from 0 to 100. */
  readonly x: (at: number) => number;
  /** Milliseconds in a thousandth of the width. */
  readonly unitMs: number;
  readonly cuts: readonly Span[];
}

/** Idle periods below this share of the run are kept. */
const CUT_SHARE_MIN = 0.25;
/** The width that is left of a cut. */
const CUT_WIDTH = 4;
/** The least share of the axis that counts as busy. */
const BUSY_SHARE_MIN = 0.02;
/** Idle time kept on each side of a cut, as a share of the busy time. */
const MARGIN = 0.03;

/** The `busy` spans are never cut, and may be empty. */
export function timeAxis({ from, to }: Span, busy: readonly Span[]): TimeAxis {
  const whole = to - from;
  const long = without({ from, to }, joined(busy)).filter((span) => lengthOf(span) > CUT_SHARE_MIN * whole);
  const margin = MARGIN * Math.max(whole - lengthOf(...long), BUSY_SHARE_MIN * whole);
  const cuts = long.map((span) => ({ from: span.from + margin, to: span.to - margin }));
  const shown = whole - lengthOf(...cuts);
  const scale = (100 - cuts.length * CUT_WIDTH) / shown;
  const x = (at: number): number => {
    const inside = Math.min(Math.max(at, from), to);
    return cuts.reduce(
      (place, cut) => {
        const passed = Math.min(Math.max(inside - cut.from, 0), cut.to - cut.from);
        return place - passed * scale + (CUT_WIDTH * passed) / (cut.to - cut.from);
      },
      (inside - from) * scale,
    );
  };
  return { from, to, x, unitMs: 0.1 / scale, cuts };
}

/** The approximate number of labels on an axis. */
const TICKS = 8;

/** Labels of the time since the beginning; none within a cut. */
export function timeTicks({ from, to, x, unitMs, cuts }: TimeAxis): Label[] {
  const step = niceStep((1_000 * unitMs) / TICKS);
  const times = Array.from({ length: Math.floor((to - from) / step) + 1 }, (_, index) => index * step);
  return times
    .filter((time) => !cuts.some((cut) => from + time > cut.from && from + time < cut.to))
    .map((time) => ({ at: x(from + time), text: inWords(time, step) }));
}

function inWords(time: number, step: number): string {
  return step < 100 && time < 1_000
    ? `${Number(time.toFixed(1))} ms`
    : `${Number((time / 1_000).toFixed(2))} s`;
}

/** Rounds up to 1, 2 or 5 times a power of ten. */
function niceStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(least));
  return ([1, 2, 5].find((factor) => factor * power >= least) ?? 10) * power;
}
