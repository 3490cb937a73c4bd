const copy = Buffer.prototype.copy;

/**
 * Copies `source[start, end)` to `target` at `at`, which must have room. Short pieces are copied byte by
 * byte. A longer part of `source` uses `Buffer.copy`, because `Uint8Array.set` needs a view, and creating
 * that costs more than the copy.
 */
export function copyBytes(
  target: Uint8Array,
  at: number,
  source: Uint8Array,
  start: number,
  end: number,
): void {
  const length = end - start;
  if (length <= 16) for (let i = 0; i < length; i++) target[at + i] = source[start + i]!;
  else if (length === source.length) target.set(source, at);
  else copy.call(source, target, at, start, end);
}
