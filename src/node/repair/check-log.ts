import type { GroupId } from "../../../protocol/ids.ts";
import type { Env, FileHandle, FileSystem } from "../../env/env.ts";
import { broken } from "../../lib/assert.ts";
import { DurableEnd, type EndOfLog } from "../../replica/log/durable-end.ts";
import { GroupLog } from "../../replica/log/group-log.ts";
import { LogDamageError } from "../../replica/log/log-errors.ts";
import { recoverSegments } from "../../replica/log/log-recovery.ts";
import type { Problem } from "../../storage/tools/problem.ts";
import { UnreadablePages } from "../../storage/tools/unreadable-pages.ts";

/** A log needs its background thread only for spare segments, which the tools never prepare. */
export const NO_BACKGROUND: Env["background"] = {
  run: () => broken("the tools have no background thread"),
  close: async () => {},
};

export interface LogCheck {
  /** Why a node cannot start with this log. Empty if it can. */
  readonly problems: readonly Problem[];
  /** How far the log was durable, if the note on that is readable. */
  readonly noted: EndOfLog | undefined;
}

/**
 * Checks the Raft log in `directory` by running a node's own recovery, without the writes of that recovery.
 */
export function checkLog(disk: FileSystem, directory: string): LogCheck {
  const pages = new UnreadablePages(disk);
  using files = new DisposableStack();
  const fs = withoutWrites(pages.fs, files);
  const groups = new Map<GroupId, GroupLog>();
  const groupLog = (id: GroupId): GroupLog => groups.get(id) ?? groups.set(id, new GroupLog()).get(id)!;
  let noted: EndOfLog | undefined;
  const problems: Problem[] = [];
  try {
    noted = DurableEnd.open(fs, directory, true);
    recoverSegments({ fs, background: NO_BACKGROUND }, directory, groupLog);
  } catch (error) {
    if (!(error instanceof LogDamageError)) throw error;
    const [, path = directory, offset = 0, what = error.message] =
      /^cannot read the Raft log: (.*?), offset (\d+): (.*)$/s.exec(error.message) ?? [];
    problems.push({ path, offset: Number(offset), what });
  }
  return { problems: [...pages.found, ...problems], noted };
}

/** `files` closes the files that a failed recovery leaves open. */
function withoutWrites(fs: FileSystem, files: DisposableStack): FileSystem {
  const ignore = (): void => {};
  const writes = { write: ignore, syncNow: ignore, truncate: ignore, close: ignore, sync: async () => {} };
  const open: FileSystem["open"] = (path, mode): FileHandle => {
    if (mode === "create") return { path, size: () => 0, read: () => 0, ...writes };
    const file = fs.open(path, "read");
    if (mode === "read") return file;
    files.defer(() => file.close());
    return { ...file, ...writes };
  };
  return { ...fs, open, remove: ignore, rename: ignore, syncDirectorySync: ignore };
}
