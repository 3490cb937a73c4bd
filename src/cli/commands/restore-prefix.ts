/** `restore --prefix`: shows what it would write, asks, and reports. */

import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { formatTime } from "../../backup/format/backups.ts";
import { evictionText } from "../../backup/prefix/growth.ts";
import { type PrefixOptions, type Preview, restorePrefix } from "../../backup/prefix/restore-prefix.ts";
import { openStore } from "../../backup/store/open-store.ts";
import { counted } from "../../lib/counted.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import type { Job } from "../../migration/job.ts";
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
  const { dryRun, skipUsers, onlyMissing, deleteExtra } = options;
  const acceptsUnprotected = skipUsers !== undefined;
  const isDryRun = dryRun !== undefined;
  const isOnlyMissing = onlyMissing !== undefined;
  const deletesExtra = deleteExtra !== undefined;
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
      const plan = (preview: Preview): string[] => {
        const { create, replace, kept, extra, eviction } = preview;
        const counts = [
          `${counted(create, "key")} to create`,
          ...(isOnlyMissing ? [] : [`${replace} to replace`]),
          ...(deletesExtra ? [`${extra} to delete`] : []),
          `${kept} to leave alone`,
        ];
        return [
          `${subject(preview)}: ${counts.join(", ")}`,
          ...differenceLines(preview),
          ...(extra === 0 || deletesExtra
            ? []
            : [
                `${counted(extra, "key")} that the backup lacks would stay; to delete such keys, add --delete-extra`,
              ]),
          ...(eviction === undefined ? [] : [`warning: ${evictionText(keyspace, eviction)}`]),
        ];
      };
      const confirm: PrefixOptions["confirm"] = (preview, toDelete) => {
        for (const key of toDelete) job.warn(`to delete: ${quote(key)}`);
        if (isDryRun) return false;
        for (const line of plan(preview)) job.warn(line);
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
          deletesExtra,
          acceptsUnprotected,
          confirm,
        }),
      );
      const { backup, create, replace, differentKeys, kept, keptKeys, extra, extraKeys } = result;
      const { expired, written, deleted } = result;
      const hasWork = create + replace > 0 || (deletesExtra && extra > 0);
      let outcome = "nothing was changed";
      if (written !== undefined)
        outcome = `restored ${counted(written, "key")}${deletesExtra ? `, and deleted ${deleted}` : ""}`;
      else if (!hasWork) outcome = `${subject(result)}: ${reasonForNoKeys(result, isOnlyMissing, job)}`;
      else if (isDryRun) outcome = plan(result).join("\n");
      // A prefix that selects no key on either side is probably mistyped.
      const isEmpty = !hasWork && kept + extra + expired + job.omissions.count() === 0;
      const ok = hasWork ? isDryRun || written !== undefined : !isEmpty;
      const notes = [
        ...(expired > 0 ? [`left out ${counted(expired, "key")} whose deadline has passed`] : []),
        ...(isEmpty ? [adviceForNoKeys(prefix)] : []),
      ];
      return textReply(ok, [outcome, ...notes].join("\n"), {
        backup,
        until: formatTime(result.untilMs),
        keyspace,
        dryRun: isDryRun,
        create,
        replace,
        different: replace,
        differentKeys: differentKeys.map(bytesAsJson),
        kept,
        keptKeys: keptKeys.map(bytesAsJson),
        extra,
        extraKeys: extraKeys.map(bytesAsJson),
        written: written ?? 0,
        deleted,
        expired,
        ...job.omissions.json(),
      });
    },
  };
}

function differenceLines({ replace, differentKeys, failure }: Preview): string[] {
  if (replace === 0) return [];
  return [
    failure === undefined
      ? `${counted(replace, "existing key differs", "existing keys differ")} from the backup, and would lose later changes:`
      : `${counted(replace, "existing key")} may differ from the backup, and lose later changes; not all can be read (${escapeControls(failure)}):`,
    ...differentKeys.map((key) => `  ${quoteWithin(key, KEY_COLUMNS)}`),
    ...(replace > differentKeys.length ? [`  and ${replace - differentKeys.length} more`] : []),
    "to restore only the deleted keys, use --only-missing",
  ];
}

function reasonForNoKeys({ kept }: Preview, isOnlyMissing: boolean, { omissions }: Job): string {
  if (omissions.count("skipped") > 0) return "no key can be restored, for the reasons above";
  if (kept === 0) return "no keys to restore";
  return isOnlyMissing
    ? `no key is missing; the cluster has all ${kept}`
    : `nothing to write; ${counted(kept, "key is", "keys are")} equal to the backup`;
}

function adviceForNoKeys(prefix: Uint8Array): string {
  return prefix.at(-1) === STAR
    ? "a prefix is not a pattern; leave out the *"
    : "backup --verify with --prefix lists the times of changes; --keyspace selects another keyspace";
}
