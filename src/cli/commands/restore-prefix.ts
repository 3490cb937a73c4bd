/** `restore --prefix`: shows what it would write, asks, and reports. */

import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { formatTime } from "../../backup/format/backups.ts";
import { evictionText } from "../../backup/prefix/growth.ts";
import {
  type PrefixOptions,
  type PrefixResult,
  type Preview,
  restorePrefix,
} from "../../backup/prefix/restore-prefix.ts";
import { openStore } from "../../backup/store/open-store.ts";
import { counted } from "../../lib/counted.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import type { JobAction, Options } from "../command.ts";
import { quoteWithin } from "../layout.ts";
import { quote } from "../quoting.ts";
import { textReply } from "../reply.ts";
import { hasConsent } from "./consent.ts";
import { chosenKeyspace } from "./file-formats.ts";
import { withLimitWarnings } from "./size-limits.ts";

const MEMORY_BYTES_MAX = 300 * 1024 * 1024;
const STAR = 0x2a;
const KEY_COLUMNS = 60;

export function planPrefixRestore(
  location: string,
  prefix: Uint8Array,
  { sinceMs, untilMs }: Pick<PrefixOptions, "sinceMs" | "untilMs">,
  options: Options,
): JobAction {
  const { dryRun, skipUsers, onlyMissing } = options;
  const acceptsUnprotected = skipUsers !== undefined;
  const isDryRun = dryRun !== undefined;
  const isOnlyMissing = onlyMissing !== undefined;
  return {
    job: async (job) => {
      job.env.guardMemory?.(MEMORY_BYTES_MAX);
      const keyspace = chosenKeyspace(job) ?? DEFAULT_KEYSPACE;
      const period = (endMs: number): string =>
        sinceMs === undefined
          ? ` as of ${formatTime(endMs)}`
          : `, deleted since ${formatTime(sinceMs)}${untilMs === undefined ? "" : ` until ${formatTime(endMs)}`}`;
      const subject = (preview: Preview): string =>
        `prefix ${quote(prefix)} in keyspace ${keyspace}${period(preview.untilMs)}`;
      const plan = (preview: Preview): string[] => [
        `${subject(preview)}: ${counted(preview.create, "key")} to create, ${isOnlyMissing ? `${preview.kept} to leave alone` : `${preview.replace} to replace`}`,
        ...differenceLines(preview),
        ...(preview.eviction === undefined ? [] : [`warning: ${evictionText(keyspace, preview.eviction)}`]),
      ];
      let keptShown = 0;
      const confirm = (preview: Preview): boolean | Promise<boolean> => {
        if (isDryRun) return false;
        // After an interruption, the next run could not tell these keys from the restored ones.
        keptShown = preview.kept;
        for (const line of [...recreatedLines(preview), ...plan(preview)]) job.warn(line);
        return hasConsent(job, options, "continue");
      };
      const store = openStore(location, job.variables, job);
      const client = await job.connect();
      const result = await withLimitWarnings(job, client, () =>
        restorePrefix(store, client, job, {
          keyspace,
          prefix,
          sinceMs,
          untilMs,
          isOnlyMissing,
          acceptsUnprotected,
          confirm,
        }),
      );
      const { backup, create, replace, kept, keptKeys, differences, expired, written, refusals } = result;
      const hasKeys = create + replace > 0;
      let outcome = "nothing was changed";
      if (written !== undefined) outcome = `restored ${counted(written, "key")}`;
      else if (!hasKeys) outcome = `${subject(result)}: ${reasonForNoKeys(result)}`;
      else if (isDryRun) outcome = plan(result).join("\n");
      const isDone = hasKeys ? isDryRun || written !== undefined : keptKeys.length > 0;
      const ok = isDone && refusals.count === 0;
      const listed = kept === keptShown ? [] : recreatedLines(result);
      return textReply(ok, [...listed, outcome, ...notesOn(result, prefix)].join("\n"), {
        backup,
        until: formatTime(result.untilMs),
        keyspace,
        dryRun: isDryRun,
        create,
        replace,
        different: differences.count,
        differentKeys: differences.sample.map(bytesAsJson),
        kept,
        keptKeys: keptKeys.map(bytesAsJson),
        written: written ?? 0,
        expired,
        skipped: refusals.count,
        problems: refusals.listed,
      });
    },
  };
}

function differenceLines({ replace, differences: { count, sample } }: Preview): string[] {
  if (replace === 0) return [];
  if (count === 0) return ["no existing key differs from the backup"];
  const keys = sample.map((key) => `  ${quoteWithin(key, KEY_COLUMNS)}`);
  return [
    `${counted(count, "existing key differs", "existing keys differ")} from the backup, and would lose later changes${keys.length > 0 ? ":" : ""}`,
    ...keys,
    ...(keys.length > 0 && count > keys.length ? [`  and ${count - keys.length} more`] : []),
    "to restore only the deleted keys, use --only-missing",
  ];
}

function recreatedLines({ kept, keptKeys }: Preview): string[] {
  if (keptKeys.length === 0) return [];
  return [
    ...keptKeys.map((key) => `  ${quote(key)}`),
    ...(kept > keptKeys.length ? [`  and ${kept - keptKeys.length} more`] : []),
    `left alone: ${counted(kept, "deleted key")}, listed above, which a client or an earlier restore has created again`,
  ];
}

function reasonForNoKeys({ kept, refusals }: Preview): string {
  if (refusals.count > 0) return "no key can be restored, for the reasons above";
  return kept > 0 ? `no key is missing; the cluster has all ${kept}` : "no keys to restore";
}

function notesOn(
  { create, replace, keptKeys, expired, refusals }: PrefixResult,
  prefix: Uint8Array,
): string[] {
  const notes: string[] = [];
  if (expired > 0) notes.push(`left out ${counted(expired, "key")} whose deadline has passed`);
  if (refusals.count > 0) notes.push(`skipped ${counted(refusals.count, "item")} that cannot be restored`);
  if (notes.length === 0 && create + replace + keptKeys.length === 0)
    notes.push(
      prefix.at(-1) === STAR
        ? "a prefix is not a pattern; leave out the *"
        : "backup --verify with --prefix lists the times of changes; --keyspace selects another keyspace",
    );
  return notes;
}
