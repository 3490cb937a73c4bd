/** Conditional requests (RFC 9110 §13). The entity tag of a key is its revision. */

import { REVISIONS_MAX } from "../../../protocol/limits.ts";
import type { RequestHeaders } from "./connection/request.ts";
import { Problem } from "./problem.ts";

/** `*` matches any existing key. `undefined`: the request lacks the header. */
export type Tags = "*" | readonly number[] | undefined;

/** A list may have empty elements (RFC 9110 §5.6.1.2). */
const TAG_LIST = /^[\s,]*(W\/)?"[^"]*"(\s*,[\s,]*(W\/)?"[^"]*")*[\s,]*$/;

export function entityTag(revision: number): string {
  return `"${revision}"`;
}

/** The revisions that a header lists. Tags that cannot match a revision are left out. Throws `Problem`. */
export function parseTags(headers: RequestHeaders, name: "If-Match" | "If-None-Match"): Tags {
  const text = headers.get(name.toLowerCase());
  if (text === undefined) return undefined;
  if (text === "*") return text;
  const tags = [...text.matchAll(/(W\/)?"([^"]*)"/g)];
  if (tags.length > REVISIONS_MAX || !TAG_LIST.test(text)) {
    throw new Problem(
      "BAD_REQUEST",
      `${name} must be *, or up to ${REVISIONS_MAX} entity tags with their double quotes, such as "42"`,
    );
  }
  return tags
    .filter(([, weak, tag]) => (weak === undefined || name === "If-None-Match") && /^[1-9]\d*$/.test(tag!))
    .map(([, , tag]) => Number(tag))
    .filter(Number.isSafeInteger);
}

/** Whether an existing key with this revision matches. */
export function matches(tags: Tags, revision: number): boolean {
  return tags === "*" || tags?.includes(revision) === true;
}
