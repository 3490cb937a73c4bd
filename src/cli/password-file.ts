/** Passwords that come from a file or from standard input. */
import { type Client, type ClientOptions, FlotillaError } from "../client/client.ts";
import { decodeText } from "../lib/text-encoding.ts";

export interface Passwords {
  readonly password?: string;
  /** The password file as version 0.2.0 read it, if that differs. A user that was created from the same file has this password. */
  readonly legacyPassword?: string;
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
  const legacyPassword = bytes.toString().replace(/\r?\n$/, "");
  return password === legacyPassword ? { password } : { password, legacyPassword };
}

/** Connects with the password, and with the legacy password if the cluster rejects the first. */
export async function logIn(
  connect: (options: ClientOptions) => Promise<Client>,
  { legacyPassword, ...options }: ClientOptions & Passwords,
): Promise<Client> {
  try {
    return await connect(options);
  } catch (error) {
    const isRejected = error instanceof FlotillaError && error.code === "UNAUTHENTICATED";
    if (!isRejected || legacyPassword === undefined) throw error;
    return await connect({ ...options, password: legacyPassword });
  }
}
