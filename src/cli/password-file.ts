/** Passwords that come from a file or from standard input. */
import { type Client, type ClientOptions, FlotillaError } from "../client/client.ts";
import { decodeText } from "../lib/text-encoding.ts";

export interface Passwords {
  readonly password?: string;
  /** Other readings of an ambiguous password file, in the order in which to try them. */
  readonly alternatives?: readonly string[];
}

/** Drops the blank lines around a password. Spaces in the password's own line belong to the password. */
export function decodePassword(bytes: Uint8Array): string {
  const lines = decodeText(bytes).split("\n");
  const hasText = (line: string): boolean => line.trim() !== "";
  if (!lines.some(hasText)) return lines[0]!;
  return lines.slice(lines.findIndex(hasText), lines.findLastIndex(hasText) + 1).join("\n");
}

export function passwordsInFile(bytes: Buffer): Passwords {
  const password = decodePassword(bytes);
  // Version 0.2.0 read files this way, so a user that it created from the same file has this password.
  const literal = bytes.toString().replace(/\r?\n$/, "");
  // On Windows, `echo secret > file` writes a trailing space.
  const readings = new Set([password, literal, password.trim()]);
  return { password, alternatives: [...readings].slice(1) };
}

/** Connects with the password, or with the first alternative that the cluster accepts. */
export async function logIn(
  connect: (options: ClientOptions) => Promise<Client>,
  { alternatives = [], ...options }: ClientOptions & Passwords,
): Promise<Client> {
  try {
    return await connect(options);
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== "UNAUTHENTICATED") throw error;
    const [password, ...others] = alternatives;
    if (password !== undefined) return await logIn(connect, { ...options, password, alternatives: others });
    if (options.password !== "") throw error;
    throw new FlotillaError(error.code, `the password is empty: ${error.message}`, error.outcome);
  }
}
