/** All cases in Redis' protocol. A test checks that they cover the command table. */
import { COLLECTION_FAMILIES } from "./collection-cases.ts";
import { MODULE_FAMILIES } from "./module-cases.ts";
import type { Family } from "./redis-groups.ts";
import { KEYSPACE_FAMILIES, SERVER_FAMILIES } from "./server-cases.ts";
import { STRING_FAMILIES } from "./string-cases.ts";
import { TIME_SERIES_FAMILIES } from "./time-series-cases.ts";
import { VECTOR_SET_FAMILIES } from "./vector-sets-cases.ts";

/** The families with many deleted keys come late, because their tombstones outlive them. */
export const FAMILIES: readonly Family[] = [
  ...STRING_FAMILIES,
  ...SERVER_FAMILIES,
  ...COLLECTION_FAMILIES,
  ...KEYSPACE_FAMILIES,
  ...MODULE_FAMILIES,
  ...TIME_SERIES_FAMILIES,
  ...VECTOR_SET_FAMILIES,
];

/** Why commands have no case. The commands that a node refuses need no reason. */
export const UNTIMED: Readonly<Record<string, string>> = {
  "quit monitor": "The connection serves no further command.",
  "cluster|replicas cluster|slaves": "It needs the id of a node, and returns a part of CLUSTER NODES.",
  "ft.cursor": "It needs the id from an earlier reply, and returns rows that FT.AGGREGATE has computed.",
  "bf.loadchunk cf.loadchunk loadchunk":
    "It needs the chunks from earlier replies. RESTORE of a filter does the same work.",
  importmark: "Only the importer sends it, once for each run.",
};
