/** What a holder value tells people. */
import { OTHER_TYPE } from "../node/format/lock-record.ts";
import { READERS } from "../node/format/readers.ts";
import { fenceIn, noteIn, ownerIn, withoutNote } from "../node/holder-parts.ts";

export interface HolderParts {
  /**
   * `lease`: one acquire of holdfast, whose value never repeats. `readers`: it stands for all readers of a shared lock. `foreign`: another
   * library's value. `not-a-string`: it stands for a key of another type.
   */
  readonly kind: "lease" | "readers" | "foreign" | "not-a-string";
  readonly owner: string | undefined;
  readonly note: string | undefined;
  /** Undefined unless the value has it. */
  readonly fence: number | undefined;
  readonly withoutNote: string;
}

export function holderParts(holder: string): HolderParts {
  return {
    kind: kindOf(holder),
    owner: ownerIn(holder),
    note: noteIn(holder),
    fence: fenceIn(holder),
    withoutNote: withoutNote(holder),
  };
}

function kindOf(holder: string): HolderParts["kind"] {
  if (holder === READERS) return "readers";
  if (holder === OTHER_TYPE) return "not-a-string";
  return fenceIn(holder) === undefined ? "foreign" : "lease";
}
