import { writeSync } from "node:fs";

/**
 * Writes all of `text`, and stops the process while a pipe is full. `process.stdout` would buffer without a
 * limit instead. Returns `false` if the reader is gone (`| head`).
 */
export function writeBlocking(descriptor: number, text: string | Uint8Array): boolean {
  const bytes = typeof text === "string" ? Buffer.from(text) : text;
  for (let at = 0; at < bytes.length; ) {
    try {
      at += writeSync(descriptor, bytes, at);
    } catch (error) {
      // Bun makes a pipe non-blocking as soon as the program uses its stream.
      if ((error as { code?: string }).code !== "EAGAIN") return false;
      Bun.sleepSync(1);
    }
  }
  return true;
}
