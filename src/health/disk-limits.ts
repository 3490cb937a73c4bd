import type { NodeStatus } from "../../protocol/messages.ts";
import { percent } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

/** A shorter burst is normal, for example during a backup or the merge of a large level. */
const SHARE_MIN = 1 / 3;
const READ_LESS = "Give the node more memory for the page cache, use a faster disk, or add nodes.";

/** Whether a share of the last minute shows that the disk or the coordinator is the limit. */
export const isLimiting = (share: number): boolean => share >= SHARE_MIN;

/** Warns if the disk has limited the reads or writes of a node for much of the last minute. */
export function* checkDiskLimits({ id, storage: { diskLoad } }: NodeStatus): Iterable<Finding> {
  const { alwaysBlocks, blockedShare, busyShare, heldShare } = diskLoad;
  const warning = (cause: string, share: number, remedy: string): Finding =>
    finding("warning", id, `${cause} for ${percent(share)} of the last minute`, remedy);
  if (isLimiting(busyShare)) yield warning("the disk limits reads: many waited for it", busyShare, READ_LESS);
  if (isLimiting(blockedShare)) {
    yield warning(
      "reads from the disk blocked all clients",
      blockedShare,
      alwaysBlocks
        ? `This system cannot read without waiting; Linux can, on ext4 or XFS. ${READ_LESS}`
        : `Look for scans, backups, scripts that read much, and reads of leaderless keyspaces. ${READ_LESS}`,
    );
  }
  if (isLimiting(heldShare)) {
    yield warning(
      "the disk limits writes: the node held them back",
      heldShare,
      "That is normal during a bulk load. Otherwise, use a faster disk, leave a CPU core free for compactions, or add nodes.",
    );
  }
}
