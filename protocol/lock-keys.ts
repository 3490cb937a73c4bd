/**
 * The names of the keys of the client library's locks. Nodes know them, so that a size limit neither evicts
 * nor refuses a lock.
 */

const HASH_TAG = /^[^{]*\{[^}]+\}/;
/** A lock has three kinds of keys: its own, that of its last waiter, and one with the id of each waiter. */
const LOCK_KEY = /^(?:([^{}]+):lock\{\1\}|[^{]*\{[^}]+\}.*:lock)(?::last|:[0-9a-z]+-[0-9a-z]+)?$/s;
const OPENING_BRACE = 0x7b;

/**
 * The key of a lock, and the prefix of its other keys. It begins with the name, so that key patterns of users
 * apply, and it has the slot of the name, so that a transaction can use both. `undefined`: the name is empty,
 * or has braces that are no hash tag.
 */
export function keyOfLock(name: string): string | undefined {
  if (HASH_TAG.test(name)) return `${name}:lock`;
  return /^[^{}]+$/.test(name) ? `${name}:lock{${name}}` : undefined;
}

/** Whether a key has the form of one of a lock's keys. */
export function isLockKey(key: Uint8Array): boolean {
  return key.includes(OPENING_BRACE) && LOCK_KEY.test(Buffer.prototype.toString.call(key, "latin1"));
}
