/** All planted bugs. */

import { AVAILABILITY_MUTANTS } from "./availability.ts";
import { BACKUP_MUTANTS } from "./backups.ts";
import { BOOTSTRAP_MUTANTS } from "./bootstrap.ts";
import { BUNDLE_MUTANTS } from "./bundles.ts";
import { CLIENT_MUTANTS } from "./client.ts";
import { COLD_DISK_MUTANTS } from "./cold-disk.ts";
import { COLLECTION_MUTANTS } from "./collections.ts";
import { COMPILED_SCRIPT_MUTANTS } from "./compiled-scripts.ts";
import { CORE_MUTANTS } from "./core.ts";
import { DISK_DAMAGE_MUTANTS } from "./disk-damage.ts";
import { DOCUMENT_MUTANTS } from "./documents.ts";
import { EDIT_MUTANTS } from "./edits.ts";
import { ELECTION_MUTANTS } from "./elections.ts";
import { ENGINE_MUTANTS } from "./engine.ts";
import { EXPIRY_MUTANTS } from "./expiry.ts";
import { FEATURE_LEVEL_MUTANTS } from "./feature-levels.ts";
import { IMPORT_MUTANTS } from "./imports.ts";
import { JOB_QUEUE_MUTANTS } from "./job-queues.ts";
import { KEYSPACE_MUTANTS } from "./keyspaces.ts";
import { LEADERLESS_MUTANTS } from "./leaderless.ts";
import { LEADERLESS_DAMAGE_MUTANTS } from "./leaderless-damage.ts";
import { LOG_STORE_MUTANTS } from "./log-store.ts";
import { LONG_STEP_MUTANTS } from "./long-steps.ts";
import type { Mutant } from "./mutant.ts";
import { OVERLOAD_MUTANTS } from "./overload.ts";
import { PAGE_CACHE_MUTANTS } from "./page-caches.ts";
import { PIPELINE_MUTANTS } from "./pipelines.ts";
import { PLACEMENT_MUTANTS } from "./placement.ts";
import { PROGRESS_MUTANTS } from "./progress.ts";
import { READ_MUTANTS } from "./reads.ts";
import { REBUILD_MUTANTS } from "./rebuilds.ts";
import { RECOVERY_MUTANTS } from "./recovery.ts";
import { FOUND_MUTANTS } from "./regressions.ts";
import { REPLICA_MUTANTS } from "./replicas.ts";
import { SEARCH_MUTANTS } from "./search.ts";
import { SESSION_MUTANTS } from "./sessions.ts";
import { SIZE_LIMIT_MUTANTS } from "./size-limits.ts";
import { SLOW_LINK_MUTANTS } from "./slow-links.ts";
import { SNAPSHOT_MUTANTS } from "./snapshots.ts";
import { SPLIT_MUTANTS } from "./splits.ts";
import { TRANSACTION_MUTANTS } from "./transactions.ts";
import { WAITING_MUTANTS } from "./waiting.ts";
import { WATCH_MUTANTS } from "./watches.ts";
import { WRITE_PATH_MUTANTS } from "./write-path.ts";

export const MUTANTS: readonly Mutant[] = [
  ...CORE_MUTANTS,
  ...ELECTION_MUTANTS,
  ...LOG_STORE_MUTANTS,
  ...ENGINE_MUTANTS,
  ...SESSION_MUTANTS,
  ...WRITE_PATH_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...EDIT_MUTANTS,
  ...PAGE_CACHE_MUTANTS,
  ...COMPILED_SCRIPT_MUTANTS,
  ...COLD_DISK_MUTANTS,
  ...SLOW_LINK_MUTANTS,
  ...SIZE_LIMIT_MUTANTS,
  ...KEYSPACE_MUTANTS,
  ...LEADERLESS_MUTANTS,
  ...LEADERLESS_DAMAGE_MUTANTS,
  ...SNAPSHOT_MUTANTS,
  ...IMPORT_MUTANTS,
  ...REPLICA_MUTANTS,
  ...SPLIT_MUTANTS,
  ...TRANSACTION_MUTANTS,
  ...BUNDLE_MUTANTS,
  ...PIPELINE_MUTANTS,
  ...READ_MUTANTS,
  ...PLACEMENT_MUTANTS,
  ...CLIENT_MUTANTS,
  ...DISK_DAMAGE_MUTANTS,
  ...BOOTSTRAP_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...FOUND_MUTANTS,
  ...WAITING_MUTANTS,
  ...OVERLOAD_MUTANTS,
  ...LONG_STEP_MUTANTS,
  ...REBUILD_MUTANTS,
  ...AVAILABILITY_MUTANTS,
  ...PROGRESS_MUTANTS,
  ...FEATURE_LEVEL_MUTANTS,
  ...WATCH_MUTANTS,
  ...BACKUP_MUTANTS,
  ...JOB_QUEUE_MUTANTS,
  ...DOCUMENT_MUTANTS,
  ...SEARCH_MUTANTS,
];
