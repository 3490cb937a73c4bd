import { utf8 } from "../../lib/bytes.ts";
import { type S3Bucket, S3Error, type S3Request } from "./s3-bucket.ts";
import { S3Xml } from "./s3-xml.ts";
import { attempt, type FileSink, Overtaken } from "./store.ts";

/** S3 allows 10,000 parts in an object, so a group's compressed snapshot may have 156 GiB. */
const PART_BYTES = 16 * 1024 * 1024;
/** Some services send nothing while they join the parts. */
const COMPLETION_MS = 300_000;
/**
 * Services refuse a condition with various errors, so only the repetition tells a refusal from a single
 * failure.
 */
const CONDITION_ATTEMPTS = 3;
const NOT_IMPLEMENTED = 501;

/** Writes one object: with one request, or in parts if it is large. */
export class S3Upload implements FileSink {
  readonly #bucket: S3Bucket;
  readonly #key: string;
  readonly #location: string;
  /**
   * The ETag of the only object that this upload may replace; `null`: there must be none; `undefined`: any.
   */
  #replaces: string | null | undefined;
  #held: Uint8Array[] = [];
  #bytes = 0;
  #uploadId: string | undefined;
  /** The ETags of the parts that were sent. */
  readonly #parts: string[] = [];

  /** See `BackupStore.create`. */
  static async begin(
    bucket: S3Bucket,
    key: string,
    location: string,
    isContested: boolean,
  ): Promise<S3Upload> {
    const upload = new S3Upload(bucket, key, location);
    if (isContested && bucket.conditions.areSupported)
      upload.#replaces = await attempt("write", location, () => upload.#currentTag());
    return upload;
  }

  private constructor(bucket: S3Bucket, key: string, location: string) {
    this.#bucket = bucket;
    this.#key = key;
    this.#location = location;
  }

  write(bytes: Uint8Array): Promise<void> {
    this.#held.push(bytes);
    this.#bytes += bytes.length;
    return attempt("write", this.#location, async () => {
      // Some services require that all parts but the last have the same size.
      while (this.#bytes > (this.#parts.length + 1) * PART_BYTES) await this.#sendPart();
    });
  }

  finish(): Promise<void> {
    const key = this.#key;
    return attempt("write", this.#location, async () => {
      if (this.#uploadId === undefined)
        return this.#publish({ method: "PUT", key, body: Buffer.concat(this.#held) });
      await this.#sendPart();
      const parts = this.#parts.map(
        (tag, at) => `<Part><PartNumber>${at + 1}</PartNumber><ETag>${tag}</ETag></Part>`,
      );
      const body = utf8(`<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`);
      try {
        const query = { uploadId: this.#uploadId };
        const result = "CompleteMultipartUploadResult";
        await this.#publish({ method: "POST", key, query, body, result, silenceMs: COMPLETION_MS });
      } catch (error) {
        // An attempt whose response was lost may have completed the upload.
        const isGone = error instanceof S3Error && error.code === "NoSuchUpload";
        if (!isGone || Number((await this.#head())?.get("content-length")) !== this.#bytes) throw error;
      }
    });
  }

  async abort(): Promise<void> {
    if (this.#uploadId === undefined) return;
    await this.#bucket
      .send({ method: "DELETE", key: this.#key, query: { uploadId: this.#uploadId } })
      .catch(() => {});
  }

  async #sendPart(): Promise<void> {
    const key = this.#key;
    if (this.#uploadId === undefined) {
      const result = "InitiateMultipartUploadResult";
      const { body } = await this.#bucket.send({ method: "POST", key, query: { uploads: "" }, result });
      this.#uploadId = new S3Xml(body).texts("UploadId")[0];
      if (this.#uploadId === undefined) throw new Error("the response has no UploadId");
    }
    const held = Buffer.concat(this.#held);
    this.#held = [held.subarray(PART_BYTES)];
    const query = { partNumber: `${this.#parts.length + 1}`, uploadId: this.#uploadId };
    const { headers } = await this.#bucket.send({
      method: "PUT",
      key,
      query,
      body: held.subarray(0, PART_BYTES),
    });
    this.#parts.push(headers.get("etag")!);
  }

  /** Sends the request that makes the object appear. */
  async #publish(request: S3Request): Promise<void> {
    const replaces = this.#replaces;
    if (replaces === undefined) return void (await this.#bucket.send(request));
    const { conditions } = this.#bucket;
    const header = replaces === null ? "if-none-match" : "if-match";
    const condition = `${request.method} ${header}`;
    for (let attempts = 1; ; attempts++) {
      try {
        await this.#bucket.send({ ...request, headers: { [header]: replaces ?? "*" } });
        return conditions.noteAccepted(condition);
      } catch (error) {
        if (!(error instanceof S3Error)) throw error;
        if ((await this.#currentTag()) !== replaces) throw new Overtaken();
        if (error.status !== NOT_IMPLEMENTED && attempts < CONDITION_ATTEMPTS) continue;
        if (conditions.wasAccepted(condition)) throw error;
        await this.#bucket.send(request);
        // The service has refused a condition that held, and accepted the same request without it.
        return conditions.turnOff(error.message);
      }
    }
  }

  async #currentTag(): Promise<string | null> {
    return (await this.#head())?.get("etag") ?? null;
  }

  /** `undefined`: there is no such object. Without the permission to list all keys, S3 says that with 403. */
  async #head(): Promise<Headers | undefined> {
    try {
      return (await this.#bucket.send({ method: "HEAD", key: this.#key })).headers;
    } catch (error) {
      if (error instanceof S3Error && [403, 404].includes(error.status)) return undefined;
      throw error;
    }
  }
}
