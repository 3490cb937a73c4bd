import { findBackup } from "../../src/backup/format/backups.ts";
import type { BackupStore } from "../../src/backup/store/store.ts";
import { CommandProcess } from "./command-process.ts";
import { eventually } from "./eventually.ts";
import { commandOf } from "./programs.ts";

/** Runs `flotilla backup --follow` in a process of its own. */
export function followBackup(
  addresses: readonly string[],
  { location }: BackupStore,
  ...flags: string[]
): AsyncDisposable {
  const args = ["--addr", addresses.join(), "backup", location, "--follow", "--interval", "200ms"];
  const following = new CommandProcess([...commandOf("cli"), ...args, ...flags], location);
  return { [Symbol.asyncDispose]: () => following.kill() };
}

/** Waits until a backup in `store` covers the present. */
export async function untilCurrent(store: BackupStore): Promise<void> {
  const nowMs = Date.now();
  const isCurrent = async (): Promise<boolean> => {
    const backup = await findBackup(store).catch(() => undefined);
    return backup !== undefined && backup.untilMs >= nowMs;
  };
  await eventually("the backup covers the present", isCurrent, { intervalMs: 50 });
}
