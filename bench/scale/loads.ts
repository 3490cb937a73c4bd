/**
 * The requests of the clients. Nine nodes have eight groups, so most requests with several keys span groups.
 */
import { ANY_KEY, type RawCommand } from "../load/redis-load.ts";
import { VALUE } from "../load/redis-rows.ts";

const KEY = `key:${ANY_KEY}`;
const ACCOUNT = `account:${ANY_KEY}`;
const SET = ["SET", KEY, VALUE];
const GET = ["GET", KEY];
const MSET = [["MSET", KEY, VALUE, KEY, VALUE]];
const TRANSFER = [["MULTI"], ["DECRBY", ACCOUNT, "1"], ["INCRBY", ACCOUNT, "1"], ["EXEC"]];
const PIPELINE_LENGTH = 16;

function pipeline(writeShare: number): readonly RawCommand[] {
  return Array.from({ length: PIPELINE_LENGTH }, () => (Math.random() < writeShare ? SET : GET));
}

/** Each returns the commands of one request, which a client sends at once. */
export const LOADS = {
  SET: () => [SET],
  GET: () => [GET],
  MSET: () => MSET,
  MULTI: () => TRANSFER,
  "crowded-MSET": () => MSET,
  "crowded-MULTI": () => TRANSFER,
  reads: () => pipeline(0),
  mixed: () => pipeline(0.3),
  writes: () => pipeline(1),
} as const satisfies Record<string, () => readonly RawCommand[]>;

export type LoadName = keyof typeof LOADS;
export const LOAD_NAMES = Object.keys(LOADS) as readonly LoadName[];
