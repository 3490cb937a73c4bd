/**
 * A grammar is the meaning of queries, expressions and definitions. Each leader parses a request again, and
 * each replica evaluates the FILTER of an index itself, so all nodes must use the same grammar:
 *
 * | grammar | used | meaning |
 * |---|---|---|
 * | 1 | below feature level 9 | that of Flotilla 0.8.0, including its differences from Redis |
 * | 2 | from level 9 on | that of Redis 8.8 |
 *
 * The system group stores the grammar with each index, and a request names it too, because a leader may hear
 * of the new level later than the client's node. Each definition of grammar 1 must be valid in grammar 2.
 */
export type Grammar = 1 | 2;

export const NEWEST_GRAMMAR: Grammar = 2;
