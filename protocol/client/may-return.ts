/**
 * Marks a call or query that a busy leader may return with `LEADER_BUSY` after a short wait, because its
 * sender has a backlog for it. Between nodes, the mark is the frame's `FLAG_MAY_RETURN`, and needs feature
 * level 8.
 *
 * The leader returns a write without consulting its session. So the sender must remove the mark before it
 * repeats a write whose outcome is unknown.
 */

export function mayReturn(request: object): boolean {
  return (request as { readonly mayReturn?: boolean }).mayReturn === true;
}

/** Marks the request in place, or removes its mark. */
export function setMayReturn(request: object, value: boolean): void {
  (request as { mayReturn?: boolean }).mayReturn = value;
}
