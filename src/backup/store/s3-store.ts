import { type S3Bucket, S3Error } from "./s3-bucket.ts";
import { S3Upload } from "./s3-upload.ts";
import { S3Xml } from "./s3-xml.ts";
import { attempt, type BackupStore, type FileSink, PIECE_BYTES } from "./store.ts";

export class S3Store implements BackupStore {
  readonly location: string;
  readonly #bucket: S3Bucket;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;

  constructor(bucket: S3Bucket, location: string, prefix: string) {
    this.#bucket = bucket;
    this.location = location;
    this.#prefix = prefix;
  }

  child(name: string): BackupStore {
    return new S3Store(this.#bucket, this.#locationOf(name), `${this.#prefix}${name}/`);
  }

  list(): Promise<readonly string[]> {
    return attempt("list", this.location, async () => {
      const paths: string[] = [];
      let token: string | undefined;
      do {
        const query = {
          "list-type": "2",
          prefix: this.#prefix,
          delimiter: "/",
          ...(token === undefined ? {} : { "continuation-token": token }),
        };
        const xml = new S3Xml((await this.#bucket.send({ method: "GET", key: "", query })).body);
        if (xml.name !== "ListBucketResult")
          throw new Error("the response is not a list of objects; check the endpoint");
        paths.push(...xml.texts("Contents", "Key"));
        paths.push(...xml.texts("CommonPrefixes", "Prefix").map((path) => path.slice(0, -1)));
        token = xml.texts("IsTruncated")[0] === "true" ? xml.texts("NextContinuationToken")[0] : undefined;
      } while (token !== undefined);
      // Some tools mark a folder with an empty object whose key is the prefix.
      return paths.map((path) => path.slice(this.#prefix.length)).filter((name) => name !== "");
    });
  }

  async read(name: string): Promise<AsyncIterable<Uint8Array> | undefined> {
    const range = (at: number): Promise<Uint8Array | undefined> =>
      attempt("read", this.#locationOf(name), async () => {
        const headers = { range: `bytes=${at}-${at + PIECE_BYTES - 1}` };
        try {
          return (await this.#bucket.send({ method: "GET", key: this.#prefix + name, headers })).body;
        } catch (error) {
          if (!(error instanceof S3Error)) throw error;
          if (error.code === "NoSuchKey") return undefined;
          if (error.status === 416) return new Uint8Array(0);
          // A proxy may replace the body of an error. But it may also answer 404 while it has no route to the
          // service.
          if (error.status === 404 && error.code === "" && !(await this.list()).includes(name))
            return undefined;
          throw error;
        }
      });
    const first = await range(0);
    return first === undefined ? undefined : piecesFrom(first, range);
  }

  create(name: string, isContested = false): Promise<FileSink> {
    return S3Upload.begin(this.#bucket, this.#prefix + name, this.#locationOf(name), isContested);
  }

  remove(name: string): Promise<void> {
    return attempt("delete", this.#locationOf(name), async () => {
      try {
        await this.#bucket.send({ method: "DELETE", key: this.#prefix + name });
      } catch (error) {
        // Amazon deletes a missing object without an error, but other services do not.
        if (!(error instanceof S3Error && error.code === "NoSuchKey")) throw error;
      }
    });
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
