import type { Identity } from "../cluster/membership/identity.ts";
import type { FileSystem } from "../env/env.ts";
import { LogDamageError } from "../replica/log/log-errors.ts";
import { segmentNumber } from "../replica/log/log-segment.ts";

/**
 * Throws `LogDamageError` if the node has had a Raft log, and that log is gone. With a new log, the node
 * would vote as if it had never acknowledged an entry, and could help to elect a leader that lacks committed
 * writes.
 *
 * The identity file alone proves nothing, because a first start writes it before it creates the log.
 */
export function requireLog(fs: FileSystem, directory: string, { bootstrap, metadata }: Identity): void {
  // A node writes each of these only after its log is durable. The first releases have no `starts.json`.
  const hadLog = fs.exists(`${directory}/starts.json`) || bootstrap.isRecordedByAll || metadata.version > 0;
  const path = `${directory}/raft-log`;
  if (hadLog && !fs.list(path).some((name) => segmentNumber(name) !== undefined)) {
    throw new LogDamageError(
      `the Raft log in ${path} is missing, although this node has run before; it held the node's votes and acknowledged writes`,
    );
  }
}
