/** Small JSON files with a checksum, which are replaced as a whole. */
import type { FileSystem } from "../../env/env.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { StartError } from "../../settings/start-error.ts";

/** Replaces the file atomically and durably. */
export function writeJson(fs: FileSystem, directory: string, name: string, content: object): void {
  const bytes = utf8(`${JSON.stringify({ ...content, checksum: checksumOf(content) }, null, 2)}\n`);
  const path = `${directory}/${name}`;
  fs.remove(`${path}.new`);
  const file = fs.open(`${path}.new`, "create");
  try {
    file.write(bytes, 0, bytes.length, 0);
    file.syncNow();
  } finally {
    file.close();
  }
  fs.rename(`${path}.new`, path);
  fs.syncDirectorySync(directory);
}

/**
 * Throws `StartError` if the file is damaged. `validate` runs before the checksum is compared, and may throw
 * a more specific error.
 */
export function readJson<Content extends object>(
  fs: FileSystem,
  path: string,
  validate?: (found: Partial<Content>) => void,
): Content {
  const file = fs.open(path, "read");
  try {
    const bytes = new Uint8Array(file.size());
    file.read(bytes, 0, bytes.length, 0);
    const { checksum = "missing", ...content } = JSON.parse(fromUtf8(bytes)) ?? {};
    validate?.(content);
    const expected = checksumOf(content);
    if (checksum !== expected) throw new Error(`its checksum is ${checksum}, expected ${expected}`);
    return content;
  } catch (error) {
    throw new StartError(`cannot read ${path}: ${(error as Error).message}; nothing was changed`, {
      cause: error,
    });
  } finally {
    file.close();
  }
}

/** XXH64 of the JSON text without spaces. */
function checksumOf(content: object): string {
  return xxh64(utf8(JSON.stringify(content)))
    .toString(16)
    .padStart(16, "0");
}
