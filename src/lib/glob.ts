/**
 * Redis' glob patterns over bytes: `*`, `?`, `[abc]`, `[^abc]`, `[a-c]`, and a backslash that escapes the
 * next byte.
 */

const STAR = 0x2a;
const QUESTION = 0x3f;
const OPEN = 0x5b;
const CLOSE = 0x5d;
const CARET = 0x5e;
const DASH = 0x2d;
const BACKSLASH = 0x5c;

/** A match reports its steps after this many, and at its end. */
const STEPS_PER_CHARGE = 64 * 1024;

/** A pattern that matches `text` alone. */
export function escapeGlob(text: Uint8Array): Uint8Array {
  const pattern = new Uint8Array(2 * text.length);
  let length = 0;
  // An iterator takes ten times as long, and a name may have megabytes.
  for (let at = 0; at < text.length; at++) {
    const byte = text[at]!;
    if (isSpecial(byte)) pattern[length++] = BACKSLASH;
    pattern[length++] = byte;
  }
  return pattern.slice(0, length);
}

function isSpecial(byte: number): boolean {
  return byte === STAR || byte === QUESTION || byte === OPEN || byte === BACKSLASH;
}

/**
 * Whether `pattern` matches all of `text`. After a mismatch only the last star is tried again, one byte
 * further on, so the number of steps is at most the product of the two lengths. `work` is told of the steps,
 * and may end a long match with an exception.
 */
export function globMatches(
  pattern: Uint8Array,
  text: Uint8Array,
  work?: { chargeBytes(steps: number): void },
): boolean {
  let steps = 0;
  let at = 0;
  let p = 0;
  let afterStar = -1;
  let starAt = 0;
  while (at < text.length) {
    // A class may be as long as the rest of the pattern.
    steps += pattern[p] === OPEN ? pattern.length - p : 1;
    if (steps >= STEPS_PER_CHARGE) {
      work?.chargeBytes(steps);
      steps = 0;
    }
    if (pattern[p] === STAR) {
      afterStar = ++p;
      starAt = at;
      continue;
    }
    const next = p < pattern.length ? matchOne(pattern, p, text[at]!) : 0;
    if (next > 0) {
      p = next;
      at++;
    } else if (afterStar >= 0) {
      p = afterStar;
      at = ++starAt;
    } else {
      break;
    }
  }
  while (pattern[p] === STAR) p++;
  work?.chargeBytes(steps + p);
  return at === text.length && p === pattern.length;
}

/** The bytes with which every match begins. The caller owns them. */
export function globPrefix(pattern: Uint8Array): Uint8Array {
  const prefix = new Uint8Array(pattern.length);
  let length = 0;
  for (let p = 0; p < pattern.length; p++) {
    const byte = pattern[p]!;
    if (byte === STAR || byte === QUESTION || byte === OPEN) break;
    if (byte === BACKSLASH && p + 1 < pattern.length) p++;
    prefix[length++] = pattern[p]!;
  }
  return prefix.slice(0, length);
}

/**
 * Matches `byte` with the element of the pattern at `p`, which is not a star. Returns the index of the next
 * element, or 0.
 */
function matchOne(pattern: Uint8Array, p: number, byte: number): number {
  const element = pattern[p]!;
  if (element === QUESTION) return p + 1;
  if (element === OPEN) return matchClass(pattern, p + 1, byte);
  if (element === BACKSLASH && p + 1 < pattern.length) return pattern[p + 1] === byte ? p + 2 : 0;
  return element === byte ? p + 1 : 0;
}

/**
 * Matches `byte` with a class. `start` is behind its bracket. As in Redis, a class without end ends with the
 * pattern.
 */
function matchClass(pattern: Uint8Array, start: number, byte: number): number {
  let p = start;
  const negated = pattern[p] === CARET;
  if (negated) p++;
  let found = false;
  for (; p < pattern.length && pattern[p] !== CLOSE; p++) {
    if (pattern[p] === BACKSLASH && p + 1 < pattern.length) {
      p++;
      if (pattern[p] === byte) found = true;
    } else if (pattern[p + 1] === DASH && p + 2 < pattern.length) {
      const low = Math.min(pattern[p]!, pattern[p + 2]!);
      const high = Math.max(pattern[p]!, pattern[p + 2]!);
      if (byte >= low && byte <= high) found = true;
      p += 2;
    } else if (pattern[p] === byte) {
      found = true;
    }
  }
  return found === negated ? 0 : Math.min(p + 1, pattern.length);
}
