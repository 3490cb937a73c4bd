/** Differences from Redis that the rows of several files state. */

export const STORES_REPLY =
  "For a long value, this command costs as much as writing the value, because the Raft log stores" +
  " the reply.";
export const CONDITION_READS =
  "A condition on the value, such as `IFEQ`, needs the permission to read the key.";
export const DIVIDED_WHEN_LARGE =
  "Beyond the limits of a step, the command runs in parts, and " +
  "[is not atomic](../limits.md#commands-that-are-not-atomic).";
export const REPEATED_PICKS =
  "With a negative count, the command returns at most 1,000,000 elements. A larger count is an " + "error.";
export const CHECKS_KEY_FIRST = "The command checks its key before its other arguments, as Redis 7.2 does.";
export const SCAN_STEP =
  "One call returns at most about 10,000 elements, whatever `COUNT` says. The cursor works on " +
  "every node.";
export const SMALL_SCAN =
  "If the key has at most 512 elements and none exceeds 64 bytes, one call returns them all, and " +
  "ignores `COUNT`.";
export const DELIVERY_LIMIT =
  "One call returns at most 2 to 3 MiB. With `COUNT`, a leader with little load continues up to about " +
  "6 MiB, 2,800 entries or 45,000 fields, except in a transaction, in a script or across groups. Repeat " +
  "the command until no entry is left.";
export const CHANGES_STREAM = "For `WATCH`, this command counts as a change of the stream.";
export const ONE_NODE = "These commands concern only the node that you are connected to.";
