import type { GroupId, Term } from "../ids.ts";
import type { ClientRequest } from "../messages.ts";

/**
 * The state that the requests of one read share, such as the pages of a SCAN, so that a leader confirms only
 * the first (`docs/internals/decisions/read-confirmations.md`). A series is never encoded.
 */
export interface ReadSeries {
  /** The group whose leader on this node has confirmed the series, if any, and that leader's term. */
  group: GroupId | undefined;
  term: Term;
}

export function seriesOf(request: ClientRequest): ReadSeries | undefined {
  return (request as { readonly series?: ReadSeries }).series;
}

/** Modifies `request` in place, so other code must not share it. */
export function setSeries(request: ClientRequest, series: ReadSeries): void {
  (request as { series?: ReadSeries }).series = series;
}
