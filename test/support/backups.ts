/** Takes and reads backups in the test's process. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Backup } from "../../src/backup/format/backups.ts";
import { snapshotRows } from "../../src/backup/format/reader.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import type { BackupStore, FileSink } from "../../src/backup/store/store.ts";
import { ClusterSource } from "../../src/backup/take/cluster-source.ts";
import { Target } from "../../src/backup/take/target.ts";
import { jobHost } from "../../src/bin/job-host.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import type { Job } from "../../src/migration/job.ts";
import { Omissions } from "../../src/migration/omissions.ts";

export interface BackupJob extends Job {
  readonly warnings: string[];
  stop(): void;
}

export function backupJob(): BackupJob {
  const warnings: string[] = [];
  const controller = new AbortController();
  const ignore = (): void => {};
  return {
    env: jobHost().env,
    progress: { begin: ignore, advance: ignore, setTotal: ignore, end: ignore },
    signal: controller.signal,
    omissions: new Omissions((text) => void warnings.push(text)),
    warn: (text) => void warnings.push(text),
    warnings,
    stop: () => controller.abort(new Error("interrupted")),
  };
}

/**
 * A directory whose writes a test can delay or fail. `beforeWrite` gets the file's name and the number of
 * earlier writes to it.
 */
export class TestStore extends DirectoryStore implements Disposable {
  readonly #hooks: { beforeWrite?: (name: string, writes: number) => Promise<void> | void };

  constructor(path = mkdtempSync(join(tmpdir(), "flotilla-backup-")), hooks = {}) {
    super(path);
    this.#hooks = hooks;
  }

  beforeWrite(hook: (name: string, writes: number) => Promise<void> | void): void {
    this.#hooks.beforeWrite = hook;
  }

  override child(name: string): BackupStore {
    return new TestStore(join(this.location, name), this.#hooks);
  }

  override async create(name: string, isContested?: boolean): Promise<FileSink> {
    const sink = await super.create(name, isContested);
    let writes = 0;
    const write = async (bytes: Uint8Array): Promise<void> => {
      await this.#hooks.beforeWrite?.(name, writes++);
      await sink.write(bytes);
    };
    return { ...sink, write };
  }

  [Symbol.dispose](): void {
    rmSync(this.location, { recursive: true, force: true });
  }
}

export async function openTarget(
  client: Client,
  store: BackupStore,
  job: Job = backupJob(),
): Promise<Target> {
  return Target.open(job, store, await ClusterSource.open(job, Client.runnerOf(client)));
}

export async function takeBackup(client: Client, store: BackupStore, job?: Job): Promise<Backup> {
  return (await openTarget(client, store, job)).take();
}

/** The strings of the default keyspace in the snapshots. Throws if a key is there twice. */
export async function savedStrings(backup: Backup): Promise<Map<string, string>> {
  const strings = new Map<string, string>();
  for (const group of backup.manifest.groups) {
    for await (const rows of snapshotRows(backup, group)) {
      for (const row of rows) {
        if (row.kind !== "value" || row.keyspace !== undefined || row.isCollection) continue;
        if (strings.has(fromUtf8(row.key))) throw new Error(`${fromUtf8(row.key)} was saved twice`);
        strings.set(fromUtf8(row.key), fromUtf8(row.value));
      }
    }
  }
  return strings;
}
