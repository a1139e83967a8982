/** Why a scenario is not judged. The type admits no cause without its way out. */
export type Doubt = string & { readonly hasWayOut: true };

export function doubt(cause: string, wayOut: string, mark: ";" | ":" = ";"): Doubt {
  return `${cause}${mark} ${wayOut}` as Doubt;
}

export const CALMER_MACHINE = "run it again on a less busy machine";
