import { counter, gauge, histogram, type Metric, seconds } from "./metric.ts";

export const DISK_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_disk_free_bytes",
    "Space available in the data directory's file system.",
    ({ status }) => status.storage.disk?.freeBytes,
  ),
  gauge(
    "flotilla_disk_size_bytes",
    "Size of the data directory's file system.",
    ({ status }) => status.storage.disk?.totalBytes,
  ),
  gauge(
    "flotilla_disk_slow",
    "1 if the disk is so slow that the node gives up leading Raft groups.",
    ({ status }) => status.storage.slowDisk,
  ),
  gauge(
    "flotilla_disk_reads_in_flight",
    "Reads from the disk that are in progress. Only the requests that need their data wait for them.",
    ({ components }) => components.diskLoad.reads.inFlight,
  ),
  gauge(
    "flotilla_disk_reads_queued",
    "Reads from the disk that have not started, because too many are in flight.",
    ({ components }) => components.diskLoad.reads.queued,
  ),
  histogram(
    "flotilla_disk_read_duration_seconds",
    "Duration of the reads from the disk during which the node served other requests.",
    ({ components }) => components.diskLoad.reads.fetches,
  ),
  histogram(
    "flotilla_disk_blocking_read_duration_seconds",
    "Duration of the reads from the disk for which all clients of the node had to wait.",
    ({ components }) => components.diskLoad.reads.blockingReads,
  ),
  counter(
    "flotilla_disk_unsupported_reads_total",
    "Reads of data files that may have blocked the node, because the system has no non-blocking reads, " +
      "as on macOS. Reads from the page cache count too.",
    ({ components }) => components.diskLoad.reads.unsupportedReads,
  ),
  counter(
    "flotilla_writes_held_seconds_total",
    "Time for which the node held back writes to Raft groups, because its disk could not keep up.",
    ({ components }) => seconds(components.host.pacer.heldMs),
  ),
  gauge(
    "flotilla_read_only",
    "1 if the node refuses writes for lack of disk space or file descriptors.",
    ({ status }) => status.readOnly,
  ),
  gauge("flotilla_raft_log_bytes", "Size of the Raft log.", ({ status }) => status.storage.logBytes),
  histogram(
    "flotilla_raft_log_sync_duration_seconds",
    "Time to sync the Raft log to disk.",
    ({ components }) => components.host.disk.syncs.syncDurations,
  ),
];
