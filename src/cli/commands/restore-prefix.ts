/** `restore --prefix`: shows what it would write, asks, and reports. */

import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { formatTime } from "../../backup/format/backups.ts";
import { type PrefixResult, type Preview, restorePrefix } from "../../backup/prefix/restore-prefix.ts";
import { openStore } from "../../backup/store/open-store.ts";
import { counted } from "../../lib/counted.ts";
import { type JobAction, type Options, UsageError } from "../command.ts";
import { quote } from "../quoting.ts";
import { textReply } from "../reply.ts";
import { isConfirmed } from "./consent.ts";
import { chosenKeyspace } from "./file-formats.ts";
import { withLimitWarnings } from "./size-limits.ts";

const MEMORY_BYTES_MAX = 300 * 1024 * 1024;
const STAR = 0x2a;

export function planPrefixRestore(
  location: string,
  prefix: Uint8Array,
  untilMs: number | undefined,
  { dryRun, yes, skipUsers }: Options,
): JobAction {
  if (skipUsers !== undefined)
    throw new UsageError("--prefix restores no users, so it takes no --skip-users");
  const isDryRun = dryRun !== undefined;
  return {
    job: async (job) => {
      job.env.guardMemory?.(MEMORY_BYTES_MAX);
      const keyspace = chosenKeyspace(job) ?? DEFAULT_KEYSPACE;
      const subject = (preview: Preview): string =>
        `prefix ${quote(prefix)} in keyspace ${keyspace} as of ${formatTime(preview.untilMs)}`;
      const confirm = (preview: Preview): boolean | Promise<boolean> => {
        if (isDryRun) return false;
        job.warn(`${subject(preview)}: ${plannedWrites(preview)}`);
        return yes !== undefined || (job.ask !== undefined && isConfirmed(job.ask, "Continue?"));
      };
      const store = openStore(location, job.variables, job);
      const client = await job.connect();
      const result = await withLimitWarnings(job, client, () =>
        restorePrefix(store, client, job, { keyspace, prefix, untilMs, confirm }),
      );
      const { backup, create, replace, expired, written, refusals } = result;
      const hasKeys = create + replace > 0;
      let outcome = job.ask === undefined ? "nothing was changed: that takes --yes" : "nothing was changed";
      if (written !== undefined) outcome = `restored ${counted(written, "key")}`;
      else if (!hasKeys)
        outcome = `${subject(result)}: ${refusals.count > 0 ? "no key can be restored, for the reasons above" : "no keys to restore"}`;
      else if (isDryRun) outcome = `${subject(result)}: ${plannedWrites(result)}`;
      const ok = hasKeys && (isDryRun || written !== undefined) && refusals.count === 0;
      return textReply(ok, [outcome, ...notesOn(result, prefix)].join("\n"), {
        backup,
        until: formatTime(result.untilMs),
        keyspace,
        dryRun: isDryRun,
        create,
        replace,
        written: written ?? 0,
        expired,
        skipped: refusals.count,
        problems: refusals.listed,
      });
    },
  };
}

function plannedWrites({ create, replace }: Preview): string {
  return `${counted(create, "key")} to create, ${replace} to replace`;
}

function notesOn({ create, replace, expired, refusals }: PrefixResult, prefix: Uint8Array): string[] {
  const notes: string[] = [];
  if (expired > 0) notes.push(`left out ${counted(expired, "key")} whose deadline has passed`);
  if (refusals.count > 0) notes.push(`skipped ${counted(refusals.count, "item")} that cannot be restored`);
  if (notes.length === 0 && create + replace === 0)
    notes.push(
      prefix.at(-1) === STAR
        ? "a prefix is not a pattern; leave out the *"
        : "backup --verify with --prefix lists the times for --until; --keyspace selects another keyspace",
    );
  return notes;
}
