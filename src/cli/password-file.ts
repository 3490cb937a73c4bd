/** Passwords that come from a file or from standard input. */
import { type Client, type ClientOptions, FlotillaError } from "../client/client.ts";
import { decodeText } from "../lib/text-encoding.ts";

/** Drops the blank lines around a password. Spaces in the password's own line belong to the password. */
export function decodePassword(bytes: Uint8Array): string {
  const lines = decodeText(bytes).split("\n");
  const hasText = (line: string): boolean => line.trim() !== "";
  if (!lines.some(hasText)) return lines[0]!;
  return lines.slice(lines.findIndex(hasText), lines.findLastIndex(hasText) + 1).join("\n");
}

/** Connects. If the cluster rejects the password, the error names a probable mistake in its file. */
export async function logIn(
  connect: (options: ClientOptions) => Promise<Client>,
  options: ClientOptions,
): Promise<Client> {
  try {
    return await connect(options);
  } catch (error) {
    const { password } = options;
    if (!(error instanceof FlotillaError) || error.code !== "UNAUTHENTICATED") throw error;
    // On Windows, `echo secret > file` writes a trailing space.
    if (typeof password !== "string" || (password !== "" && password === password.trim())) throw error;
    const mistake = password === "" ? "is empty" : "begins or ends with white space";
    throw new FlotillaError("UNAUTHENTICATED", `the password ${mistake}: ${error.message}`, "notDone");
  }
}
