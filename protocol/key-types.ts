/** The names that Redis' TYPE returns. The index is the number in stored metadata and in messages. */
export const KEY_TYPES = ["string", "list", "set", "zset", "hash", "stream"] as const;
export type KeyType = (typeof KEY_TYPES)[number];
export type CollectionType = Exclude<KeyType, "string">;
