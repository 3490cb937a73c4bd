/** Reads a text file of any size in the encoding in which it was saved. */
import { isAscii, isUtf8 } from "node:buffer";
import { FileError, type FileHandle } from "../../env/env.ts";
import { encodingOf } from "../../lib/text-encoding.ts";
import { checkpoints, type Job, JobError } from "../job.ts";

const BLOCK_BYTES = 256 * 1024;
const NEWLINE = 0x0a;

/** The longest line, row or JSON value. A value of 8 MiB needs six times as much if each byte is escaped. */
export const RECORD_CHARACTERS_MAX = 100 * 1024 * 1024;

const BINARY_FORMATS: readonly (readonly [start: string, problem: string])[] = [
  ["\x1f\x8b", "the file is compressed with gzip; unpack it first"],
  ["\x28\xb5\x2f\xfd", "the file is compressed with zstd; unpack it first"],
  ["PK\x03\x04", "the file is a ZIP archive or a spreadsheet; unpack it, or save it as CSV"],
  ["\xd0\xcf\x11\xe0", "the file is a spreadsheet; save it as CSV"],
  ["REDIS00", "the file is a snapshot of Redis; use --format rdb"],
];

export function badInput(line: number, problem: string): JobError {
  return new JobError("BAD_INPUT", `line ${line}: ${problem}`);
}

/** The text in pieces, without a byte order mark. Reports the progress of the import. */
export async function* readText(path: string, job: Job, encoding?: string): AsyncGenerator<string, void> {
  const file = job.env.fs.open(path, "read");
  try {
    const decoder = decoderFor(encoding ?? (await detectEncoding(file, job)));
    job.progress.begin("importing", "bytes", file.size());
    let line = 1;
    const decode = (block?: Uint8Array): string => {
      try {
        return decoder.decode(block, { stream: block !== undefined });
      } catch {
        const lenient = new TextDecoder(decoder.encoding as "utf-8").decode(block);
        const at = line + lineBreaksIn(lenient.slice(0, Math.max(0, lenient.indexOf("\ufffd", 1))));
        throw badInput(at, `the text is not valid ${decoder.encoding}; name its encoding with --encoding`);
      }
    };
    for (const block of blocksOf(file)) {
      const text = decode(block);
      line += lineBreaksIn(text);
      yield text;
      job.progress.advance(block.length);
    }
    yield decode();
  } catch (error) {
    if (!(error instanceof FileError && ["ESPIPE", "EISDIR"].includes(error.code))) throw error;
    throw new JobError("BAD_INPUT", `${path} is a directory or a pipe; the import needs a regular file`);
  } finally {
    file.close();
  }
}

export function lineBreaksIn(text: string): number {
  let count = 0;
  for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) count++;
  if (count === 0) for (let at = text.indexOf("\r"); at >= 0; at = text.indexOf("\r", at + 1)) count++;
  return count;
}

/** Takes pieces until they are enough, or the file ends. */
export async function peek(
  pieces: AsyncGenerator<string, void>,
  isEnough: (start: string) => boolean,
): Promise<string> {
  let start = "";
  while (!isEnough(start)) {
    const { done, value } = await pieces.next();
    if (done) break;
    start += value;
  }
  return start;
}

export async function* startingWith<Piece>(
  start: Piece,
  rest: AsyncIterable<Piece>,
): AsyncGenerator<Piece, void> {
  yield start;
  yield* rest;
}

function decoderFor(encoding: string): TextDecoder {
  try {
    return new TextDecoder(encoding as "utf-8", { fatal: true });
  } catch {
    throw new JobError(
      "BAD_INPUT",
      `the encoding ${JSON.stringify(encoding)} is unknown; try utf-8, utf-16le or windows-1252`,
    );
  }
}

/** Reads the whole file, because a key must not be written before its encoding is certain. */
async function detectEncoding(file: FileHandle, job: Job): Promise<string> {
  const [first = Buffer.alloc(0)] = blocksOf(file);
  const binary = BINARY_FORMATS.find(([start]) => first.toString("latin1", 0, start.length) === start);
  if (binary !== undefined) throw new JobError("BAD_INPUT", binary[1]);
  if (encodingOf(first) !== "utf-8") return encodingOf(first);
  job.progress.begin("checking the encoding", "bytes", file.size());
  const checkpoint = checkpoints(job);
  let line = 1;
  let invalidLine: number | undefined;
  let hasUtf8 = false;
  for (const block of blocksOf(file)) {
    if (isUtf8(block)) hasUtf8 ||= !isAscii(block);
    else {
      for (const [index, text] of block.toString().split("\n").entries()) {
        if (text.includes("\ufffd")) invalidLine ??= line + index;
        hasUtf8 ||= /[\u0080-\ufffc]/.test(text);
      }
    }
    for (let at = block.indexOf(NEWLINE); at >= 0; at = block.indexOf(NEWLINE, at + 1)) line++;
    job.progress.advance(block.length);
    await checkpoint();
  }
  if (invalidLine === undefined) return "utf-8";
  if (hasUtf8)
    throw badInput(
      invalidLine,
      "the line is not valid UTF-8, although the file has UTF-8; correct it, or choose one encoding with --encoding",
    );
  job.omissions.add(
    "unchecked",
    { line: invalidLine },
    "the line is not UTF-8, so the file is read as Windows-1252; confirm that with --encoding windows-1252, or name another encoding",
  );
  return "windows-1252";
}

/** Each block is valid until the next one. Blocks do not end within a character of UTF-8. */
function* blocksOf(file: FileHandle): Generator<Buffer, void> {
  const buffer = Buffer.allocUnsafe(BLOCK_BYTES + 1);
  for (let position = 0; ; ) {
    let length = file.read(buffer, 0, buffer.length, position);
    if (length === 0) return;
    if (length > BLOCK_BYTES) {
      length = BLOCK_BYTES;
      while (length > BLOCK_BYTES - 3 && (buffer[length]! & 0xc0) === 0x80) length--;
    }
    yield buffer.subarray(0, length);
    position += length;
  }
}
