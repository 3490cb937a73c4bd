/** A JSON file with the version of the backup's format and a checksum of its content. */

import { record, type Schema, text } from "../../../protocol/schema.ts";
import { utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { JobError } from "../../migration/job.ts";
import { type BackupStore, damaged, writeFile } from "../store/store.ts";
import { count } from "./catalog.ts";
import { type Archive, hexOf, type Manifest } from "./manifest.ts";

/** The format that is written. The lower ones are subsets of it. */
const FORMAT = 4;

const envelopeSchema = record<{ format: number; checksum: string; content: unknown }>({
  format: count,
  checksum: text,
  content: (value) => value,
});

export function writeJson(store: BackupStore, name: string, content: Manifest | Archive): Promise<void> {
  return writeFile(store, name, false, (sink) => sink.write(encodeJson(content)));
}

/**
 * Replaces a file that other processes may write too, and returns the new content. `change` gets the content
 * that its result replaces.
 */
export function updateJson<T extends Manifest | Archive>(
  store: BackupStore,
  name: string,
  schema: Schema<T>,
  change: (stored: T | undefined) => T,
): Promise<T> {
  return writeFile(store, name, true, async (sink) => {
    const content = change(await readJson(store, name, schema));
    await sink.write(encodeJson(content));
    return content;
  });
}

/** `undefined`: there is no such file. Throws `JobError`. */
export async function readJson<T>(
  store: BackupStore,
  name: string,
  schema: Schema<T>,
): Promise<T | undefined> {
  const pieces = await store.read(name);
  if (pieces === undefined) return undefined;
  const json = Buffer.concat(await Array.fromAsync(pieces)).toString();
  try {
    const { format, checksum, content } = envelopeSchema(JSON.parse(json), name);
    if (format < 1 || format > FORMAT) {
      throw new JobError(
        "NEWER_FORMAT",
        `the backup ${store.location} has format ${format}, but this version of Flotilla reads formats 1 to ${FORMAT}; use a later version`,
      );
    }
    const found = checksumOf(content);
    if (found !== checksum) throw damaged(store, name, `has the checksum ${found}, expected ${checksum}`);
    return schema(content, "content");
  } catch (error) {
    throw error instanceof JobError ? error : damaged(store, name, `is invalid: ${(error as Error).message}`);
  }
}

function encodeJson(content: Manifest | Archive): Uint8Array {
  return utf8(`${JSON.stringify({ format: FORMAT, checksum: checksumOf(content), content }, null, 1)}\n`);
}

function checksumOf(content: unknown): string {
  return hexOf(xxh64(utf8(JSON.stringify(content))));
}
