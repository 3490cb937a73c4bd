/**
 * Marks the requests of a Redis connection after CLIENT NO-TOUCH ON. The keys that such a request reads do
 * not count as used for eviction. Between nodes, the mark is the frame's `FLAG_NO_TOUCH`, and needs feature
 * level 6.
 */

export function isNoTouch(request: object): boolean {
  return (request as { readonly isNoTouch?: true }).isNoTouch === true;
}

/** Returns a marked copy of `request`. */
export function noTouch<Request extends object>(request: Request): Request {
  return { ...request, isNoTouch: true };
}
