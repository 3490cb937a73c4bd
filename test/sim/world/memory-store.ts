import type { BackupStore, FileSink } from "../../../src/backup/store/store.ts";

/**
 * Stands in for a directory or a bucket, because the real stores use the system's files and HTTP. A file
 * appears when it is finished. Every step awaits `delay`, which never resolves in a process that has ended.
 */
export class MemoryStore implements BackupStore {
  readonly location: string;
  /** By path. */
  readonly #files: Map<string, Uint8Array>;
  readonly #delay: () => Promise<void>;

  constructor(files: Map<string, Uint8Array>, delay: () => Promise<void>, location = "") {
    this.#files = files;
    this.#delay = delay;
    this.location = location;
  }

  child(name: string): BackupStore {
    return new MemoryStore(this.#files, this.#delay, this.#pathOf(name));
  }

  async list(): Promise<readonly string[]> {
    await this.#delay();
    return [...new Set(this.#paths.map((path) => path.slice(this.location.length).split("/")[1]!))];
  }

  async read(name: string): Promise<AsyncIterable<Uint8Array> | undefined> {
    await this.#delay();
    const bytes = this.#files.get(this.#pathOf(name));
    return bytes && piecesOf(bytes);
  }

  async create(name: string): Promise<FileSink> {
    const pieces: Uint8Array[] = [];
    return {
      write: async (bytes) => void pieces.push(bytes),
      finish: async () => {
        await this.#delay();
        this.#files.set(this.#pathOf(name), Buffer.concat(pieces));
      },
      abort: async () => {},
    };
  }

  async remove(name: string): Promise<void> {
    await this.#delay();
    this.#files.delete(this.#pathOf(name));
  }

  async removeAll(): Promise<void> {
    for (const path of this.#paths) await this.remove(path.slice(this.location.length + 1));
  }

  get #paths(): readonly string[] {
    return [...this.#files.keys()].filter((path) => path.startsWith(this.#pathOf("")));
  }

  #pathOf(name: string): string {
    return `${this.location}/${name}`;
  }
}

async function* piecesOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield new Uint8Array(bytes);
}
