/**
 * H3. The main thread's clock showed `mainSent` when the monotonic clock showed `monoSent`, and that reading arrived at `monoArrived`. The
 * thread reports at `monoNow`, when the main thread's clock shows `mainNow`, and its own lease has `left` on its own clock.
 */
import type { Model } from "./terms.ts";

export const THREADS: Model = {
  title: "A lease in a thread",
  definitions: {
    "leadAfter(lead, sent, arrived)": {
      in: "leadAfter(a, b, c)",
      where: { a: "lead", b: "sent", c: "arrived" },
    },
    "otherInstant(lead, mono, left, pace)": {
      in: "otherInstant(a, b, c, d)",
      where: { a: "lead", b: "mono", c: "left", d: "pace" },
    },
  },
  claims: [
    {
      title: "H3: the thread never overestimates the lead of the main thread's clock",
      given: {
        "it didn't before": "oldLead <= mainNow - monoNow",
        "a reading arrives after it was sent": "monoSent <= monoArrived",
        "an elapsed clock loses no time against the monotonic clock":
          "mainSent - monoSent <= mainNow - monoNow",
      },
      proves: "leadAfter(oldLead, mainSent, monoArrived) <= mainNow - monoNow",
    },
    {
      title:
        "S1, H3: the main thread relies on no more validity than the thread has, even at the thread's pace",
      given: {
        "the lead is not overestimated": "lead <= mainNow - monoNow",
        "the thread's clock is no slower than the monotonic clock": "pace >= 1",
        "its lease is valid": "left >= 0",
      },
      proves: `otherInstant(lead, monoNow, left, pace) - mainNow <= left &&
        pace * (otherInstant(lead, monoNow, left, pace) - mainNow) <= left`,
    },
  ],
};
