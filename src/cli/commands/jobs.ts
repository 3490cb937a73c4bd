/** The long-running commands, which run only in a shell: those that move data, and `watch`. */

import type { Command, JobAction } from "../command.ts";
import { BACKUP_COMMAND } from "./backup.ts";
import { COMPARE_COMMAND } from "./compare.ts";
import { EXPORT_COMMAND } from "./export.ts";
import { IMPORT_COMMAND } from "./import.ts";
import { RESTORE_COMMAND } from "./restore.ts";
import { WATCH_COMMAND } from "./watch.ts";

export const JOB_COMMANDS: readonly Command<JobAction>[] = [
  BACKUP_COMMAND,
  RESTORE_COMMAND,
  IMPORT_COMMAND,
  EXPORT_COMMAND,
  COMPARE_COMMAND,
  WATCH_COMMAND,
];
