/** Passwords that come from a file or from standard input. */
import { type Client, type ClientOptions, FlotillaError } from "../client/client.ts";
import { decodeText } from "../lib/text-encoding.ts";
import type { ReadingCache } from "./reading-cache.ts";

export interface Passwords {
  readonly password?: string;
  /** Present if the password file can be read in several ways. */
  readonly ambiguity?: { readonly readings: readonly string[]; readonly cache: ReadingCache };
}

/** Drops the blank lines around a password. Spaces in the password's own line belong to the password. */
export function decodePassword(bytes: Uint8Array): string {
  const lines = decodeText(bytes).split("\n");
  const hasText = (line: string): boolean => line.trim() !== "";
  if (!lines.some(hasText)) return lines[0]!;
  return lines.slice(lines.findIndex(hasText), lines.findLastIndex(hasText) + 1).join("\n");
}

export function passwordsInFile(bytes: Buffer, cache: ReadingCache): Passwords {
  const password = decodePassword(bytes);
  // Version 0.2.0 read files this way, so a user that it created from the same file has this password.
  const literal = bytes.toString().replace(/\r?\n$/, "");
  // On Windows, `echo secret > file` writes a trailing space.
  const readings = [...new Set([password, literal, password.trim()])];
  return readings.length === 1 ? { password } : { password, ambiguity: { readings, cache } };
}

/** Connects with the password, or with the reading of an ambiguous password file that the cluster accepts. */
export async function logIn(
  connect: (options: ClientOptions) => Promise<Client>,
  { ambiguity, ...options }: ClientOptions & Passwords,
): Promise<Client> {
  const readings = ambiguity?.readings ?? [options.password];
  const preferred = readings[ambiguity?.cache.load() ?? 0] ?? readings[0];
  let rejection: FlotillaError | undefined;
  for (const password of new Set([preferred, ...readings])) {
    try {
      const client = await connect(password === undefined ? options : { ...options, password });
      if (password !== preferred) ambiguity?.cache.save(readings.indexOf(password!));
      return client;
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.code !== "UNAUTHENTICATED") throw error;
      rejection = error;
    }
  }
  if (options.password !== "") throw rejection;
  throw new FlotillaError("UNAUTHENTICATED", `the password is empty: ${rejection?.message}`, "notDone");
}
