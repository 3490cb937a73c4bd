/**
 * The key with which an unfinished export marks its Redis server. It is the counterpart of the cluster's
 * import marks.
 */
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Source } from "../import/follow/source.ts";
import type { RedisReply } from "../import/redis/redis-link.ts";
import { JobError } from "../job.ts";
import { OWN_PREFIX } from "./store.ts";

export const EXPORT_MARK = `${OWN_PREFIX}export`;

export interface ExportMark {
  readonly clusterId: string;
  /** Identifies the process that may write. */
  readonly run: string;
  /** The `run_id` of the server, which a restart changes. */
  readonly serverId: string;
  /** How many write commands the server had run when the mark was set, including that SET. */
  readonly writes: number;
  /** See `Exclusions.fingerprint`; empty if no key is excluded. */
  readonly exclusions: string;
}

export function encodeExportMark({ clusterId, run, serverId, writes, exclusions }: ExportMark): string {
  return `${clusterId} ${run} ${serverId} ${writes} ${exclusions}`;
}

/** `reply` is that of GET. */
export function decodeExportMark(reply: RedisReply | undefined): ExportMark | undefined {
  if (!(reply instanceof Uint8Array)) return undefined;
  const [clusterId = "", run = "", serverId = "", writes, exclusions = ""] = fromUtf8(reply).split(" ");
  return { clusterId, run, serverId, writes: Number(writes), exclusions };
}

/** A user who may only replicate cannot see the mark. */
export async function expectNoExport(source: Source): Promise<void> {
  if (source.isCluster) return;
  using link = await source.connect(0);
  if ((await link.call("EXISTS", EXPORT_MARK)) !== 1) return;
  const message = `${source.name} holds an unfinished export; complete it, or end it with flotilla export <url> --detach`;
  throw new JobError("UNFINISHED_COPY", message, { outcome: "notDone" });
}
