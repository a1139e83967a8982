/** What a holder value tells people. */
import { isLease, noteIn, ownerIn, withoutNote } from "../table/holder.ts";
import { READERS } from "../table/names.ts";
import { OTHER_TYPE } from "../table/snapshot.ts";

export interface HolderParts {
  /**
   * `lease`: one acquire of holdfast, whose value never repeats. `readers`: it stands for all readers of a shared lock. `foreign`: another
   * library's value. `not-a-string`: it stands for a key of another type.
   */
  readonly kind: "lease" | "readers" | "foreign" | "not-a-string";
  readonly owner: string | undefined;
  readonly note: string | undefined;
  readonly withoutNote: string;
}

export function holderParts(holder: string): HolderParts {
  return {
    kind: kindOf(holder),
    owner: ownerIn(holder),
    note: noteIn(holder),
    withoutNote: withoutNote(holder),
  };
}

function kindOf(holder: string): HolderParts["kind"] {
  if (holder === READERS) return "readers";
  if (holder === OTHER_TYPE) return "not-a-string";
  return isLease(holder) ? "lease" : "foreign";
}
