import { attempt, type BackupStore, type FileSink, PIECE_BYTES } from "./store.ts";

/** S3 allows 10,000 parts in an object, so a group's compressed snapshot may have 156 GiB. */
const PART_BYTES = 16 * 1024 * 1024;

export class S3Store implements BackupStore {
  readonly location: string;
  readonly #client: Bun.S3Client;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;

  constructor(client: Bun.S3Client, location: string, prefix: string) {
    this.#client = client;
    this.location = location;
    this.#prefix = prefix;
  }

  child(name: string): BackupStore {
    return new S3Store(this.#client, this.#locationOf(name), `${this.#prefix}${name}/`);
  }

  list(): Promise<readonly string[]> {
    return attempt("list", this.location, async () => {
      const paths: string[] = [];
      let continuationToken: string | undefined;
      do {
        const page = await this.#client.list({
          prefix: this.#prefix,
          delimiter: "/",
          ...(continuationToken === undefined ? {} : { continuationToken }),
        });
        for (const { key } of page.contents ?? []) paths.push(key);
        for (const { prefix } of page.commonPrefixes ?? []) paths.push(prefix.slice(0, -1));
        continuationToken = page.isTruncated ? page.nextContinuationToken : undefined;
      } while (continuationToken !== undefined);
      return paths.map((path) => path.slice(this.#prefix.length)).filter((name) => name !== "");
    });
  }

  async read(name: string): Promise<AsyncIterable<Uint8Array> | undefined> {
    const file = this.#client.file(this.#prefix + name);
    const range = (at: number): Promise<Uint8Array | undefined> =>
      attempt("read", this.#locationOf(name), () =>
        file
          .slice(at, at + PIECE_BYTES)
          .bytes()
          .catch((error: NodeJS.ErrnoException) => {
            if (error.code === "NoSuchKey") return undefined;
            if (error.code === "InvalidRange") return new Uint8Array(0);
            throw error;
          }),
      );
    const first = await range(0);
    return first === undefined ? undefined : piecesFrom(first, range);
  }

  async create(name: string): Promise<FileSink> {
    const location = this.#locationOf(name);
    const file = this.#client.file(this.#prefix + name);
    const held: Uint8Array[] = [];
    let heldBytes = 0;
    let upload: Bun.NetworkSink | undefined;
    const send = async (): Promise<Bun.NetworkSink> => {
      upload ??= file.writer({ partSize: PART_BYTES, queueSize: 1 });
      for (const bytes of held.splice(0)) await upload.write(bytes);
      heldBytes %= PART_BYTES;
      await upload.flush();
      return upload;
    };
    return {
      write: async (bytes) => {
        held.push(bytes);
        heldBytes += bytes.length;
        if (heldBytes >= PART_BYTES) await attempt("write", location, send);
      },
      finish: () =>
        attempt("write", location, async () => {
          if (upload === undefined) await file.write(Buffer.concat(held));
          else await (await send()).end();
        }),
      abort: async () => {
        if (upload === undefined) return;
        // Bun cannot abort a multipart upload: even an end with an error stores the object.
        await attempt("write", location, async () => upload!.end()).catch(() => {});
        await this.remove(name).catch(() => {});
      },
    };
  }

  remove(name: string): Promise<void> {
    return attempt("delete", this.#locationOf(name), () => this.#client.delete(this.#prefix + name));
  }

  async removeAll(): Promise<void> {
    for (const name of await this.list()) await this.remove(name);
  }

  #locationOf(name: string): string {
    return `${this.location}/${name}`;
  }
}

/** Reads ranges, so that a slow consumer does not make the download pile up in memory. */
async function* piecesFrom(
  first: Uint8Array,
  range: (at: number) => Promise<Uint8Array | undefined>,
): AsyncGenerator<Uint8Array> {
  let piece: Uint8Array | undefined = first;
  for (let at = PIECE_BYTES; piece !== undefined; at += PIECE_BYTES) {
    yield piece;
    piece = piece.length === PIECE_BYTES ? await range(at) : undefined;
  }
}
