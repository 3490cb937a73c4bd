import type { CommandRow } from "../command.ts";
import { BLOOM_COMMANDS } from "./bloom-filters.ts";
import { COUNT_MIN_COMMANDS } from "./count-min.ts";
import { CUCKOO_COMMANDS } from "./cuckoo-filters.ts";
import { FIELD_EXPIRY_COMMANDS } from "./field-expiry.ts";
import { GEO_COMMANDS } from "./geo.ts";
import { GEO_SEARCH_COMMANDS } from "./geo-searches.ts";
import { HASH_COMMANDS } from "./hashes.ts";
import { JSON_ARRAY_COMMANDS } from "./json-arrays.ts";
import { JSON_READ_COMMANDS } from "./json-reads.ts";
import { JSON_SCALAR_COMMANDS } from "./json-scalars.ts";
import { JSON_WRITE_COMMANDS } from "./json-writes.ts";
import { LIST_POP_COMMANDS } from "./list-pops.ts";
import { LIST_COMMANDS } from "./lists.ts";
import { SET_OPERATION_COMMANDS } from "./set-operations.ts";
import { SET_COMMANDS } from "./sets.ts";
import { SORT_COMMANDS } from "./sort.ts";
import { SORTED_SET_OPERATION_COMMANDS } from "./sorted-set-operations.ts";
import { SORTED_SET_POP_COMMANDS } from "./sorted-set-pops.ts";
import { SORTED_SET_RANGE_COMMANDS } from "./sorted-set-ranges.ts";
import { SORTED_SET_COMMANDS } from "./sorted-sets.ts";
import { STREAM_CLAIM_COMMANDS } from "./stream-claims.ts";
import { STREAM_DELETE_COMMANDS } from "./stream-deletes.ts";
import { XGROUP } from "./stream-groups.ts";
import { XINFO } from "./stream-info.ts";
import { STREAM_PENDING_COMMANDS } from "./stream-pending.ts";
import { STREAM_READ_COMMANDS } from "./stream-reads.ts";
import { STREAM_RELEASE_COMMANDS } from "./stream-release.ts";
import { STREAM_COMMANDS } from "./streams.ts";
import { T_DIGEST_COMMANDS } from "./t-digests.ts";
import { TIME_SERIES_COMMANDS } from "./time-series.ts";
import { TOP_K_COMMANDS } from "./top-k.ts";
import { VECTOR_SET_COMMANDS } from "./vector-sets.ts";

export const COLLECTION_COMMANDS: readonly CommandRow[] = [
  ...BLOOM_COMMANDS,
  ...CUCKOO_COMMANDS,
  ...COUNT_MIN_COMMANDS,
  ...TOP_K_COMMANDS,
  ...T_DIGEST_COMMANDS,
  ...TIME_SERIES_COMMANDS,
  ...VECTOR_SET_COMMANDS,
  ...HASH_COMMANDS,
  ...FIELD_EXPIRY_COMMANDS,
  ...LIST_COMMANDS,
  ...LIST_POP_COMMANDS,
  ...SET_COMMANDS,
  ...SET_OPERATION_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...SORTED_SET_RANGE_COMMANDS,
  ...SORTED_SET_POP_COMMANDS,
  ...SORTED_SET_OPERATION_COMMANDS,
  ...GEO_COMMANDS,
  ...GEO_SEARCH_COMMANDS,
  ...SORT_COMMANDS,
  ...STREAM_COMMANDS,
  ...STREAM_READ_COMMANDS,
  ...STREAM_PENDING_COMMANDS,
  ...STREAM_CLAIM_COMMANDS,
  ...STREAM_DELETE_COMMANDS,
  ...STREAM_RELEASE_COMMANDS,
  XGROUP,
  XINFO,
  ...JSON_WRITE_COMMANDS,
  ...JSON_READ_COMMANDS,
  ...JSON_SCALAR_COMMANDS,
  ...JSON_ARRAY_COMMANDS,
];
