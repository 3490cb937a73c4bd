/**
 * The folder in which a store's old files stay until its rebuild ends. Each attempt has a numbered subfolder.
 */
import { type Env, FileError } from "../../env/env.ts";
import { makeDurableDirectory } from "../../storage/files/durable-directory.ts";
import { REMOVE_JOB } from "../../storage/files/file-removals.ts";

/** The folders for old files that may hold the last copy of some data. Only the operator deletes them. */
export const LOST_FOLDERS = { engine: "lost-engine", quorum: "lost-quorum" } as const;

export class KeptFiles {
  readonly path: string;
  readonly #env: Pick<Env, "fs" | "background" | "log">;
  readonly #parent: string;

  constructor(env: Pick<Env, "fs" | "background" | "log">, dataDirectory: string, name: string) {
    this.#env = env;
    this.#parent = dataDirectory;
    this.path = `${dataDirectory}/${name}`;
  }

  /** The path for the next set of files. It does not exist yet. */
  get next(): string {
    const numbers = this.#env.fs.list(this.path).map(Number).filter(Number.isInteger);
    return `${this.path}/${Math.max(0, ...numbers) + 1}`;
  }

  /** Moves a closed store here, durably. */
  take(directory: string): void {
    const { fs } = this.#env;
    makeDurableDirectory(fs, this.path);
    fs.rename(directory, this.next);
    fs.syncDirectorySync(this.path);
    fs.syncDirectorySync(this.#parent);
  }

  /** Moves `directory`, if it exists, into the store's folder of `LOST_FOLDERS`, durably. */
  keepForever(store: keyof typeof LOST_FOLDERS, directory = this.path): void {
    if (!this.#env.fs.exists(directory)) return;
    const lost = new KeptFiles(this.#env, this.#parent, LOST_FOLDERS[store]);
    lost.take(directory);
    this.#env.log.error("keeps damaged files that may hold the last copy of some data", {
      directory: lost.path,
      help: "docs/damage.md#files-that-a-rebuild-keeps",
    });
  }

  /** The size of the largest set of files, which is about what the rebuild will write. */
  get bytes(): number {
    const { fs } = this.#env;
    const bytesOf = (path: string): number => {
      const file = fs.open(path, "read");
      const size = file.size();
      file.close();
      return size;
    };
    return Math.max(
      0,
      ...this.#folders().map((folder) => this.#filesIn(folder).reduce((sum, path) => sum + bytesOf(path), 0)),
    );
  }

  async remove(): Promise<void> {
    const { fs, background } = this.#env;
    const folders = this.#folders();
    await background.run(
      REMOVE_JOB,
      folders.flatMap((folder) => this.#filesIn(folder)),
    );
    try {
      for (const folder of [...folders, this.path]) fs.removeDirectory(folder);
    } catch (error) {
      if (!(error instanceof FileError) || !["ENOTEMPTY", "ENOENT"].includes(error.code)) throw error;
    }
    await fs.syncDirectory(this.#parent);
  }

  #folders(): readonly string[] {
    return this.#env.fs
      .list(this.path)
      .filter((name) => /^\d+(\.tmp)?$/.test(name))
      .map((name) => `${this.path}/${name}`);
  }

  /** Leaves out the folder `lost` of an earlier repair, which only the operator may delete. */
  #filesIn(folder: string): readonly string[] {
    return this.#env.fs
      .list(folder)
      .filter((name) => name !== "lost")
      .map((name) => `${folder}/${name}`);
  }
}
