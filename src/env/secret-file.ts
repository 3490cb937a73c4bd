import { decodeText } from "../lib/text-encoding.ts";
import { FileError, type Log } from "./env.ts";
import { readSmallFile } from "./text-file.ts";

const SECRET_CHARACTERS_MIN = 32;

/**
 * A file with a secret in each line, the one in use first. It is read again each time, so that secrets can be
 * replaced.
 */
export class SecretFile {
  readonly #path: string;
  readonly #log: Log;
  #lines: readonly string[];
  #loggedProblem = "";

  /** Throws `FileError` if the file can't be read, or has no secret that is long enough. */
  constructor(path: string, log: Log) {
    this.#path = path;
    this.#log = log;
    this.#lines = readSecrets(path);
  }

  /** The secrets. While the file is damaged or missing, the former ones. */
  readonly read = (): readonly string[] => {
    try {
      this.#lines = readSecrets(this.#path);
      this.#loggedProblem = "";
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      if (error.message !== this.#loggedProblem) {
        this.#log.warn("cannot use the new secrets; the former ones stay in use", { error });
      }
      this.#loggedProblem = error.message;
    }
    return this.#lines;
  };
}

function readSecrets(path: string): readonly string[] {
  const bytes = readSmallFile(path);
  const secrets = linesOf(decodeText(bytes));
  if (secrets.length === 0) throw new FileError("EINVAL", `${path} has no secret`);
  if (!secrets.every(isLongEnough)) {
    throw new FileError(
      "EINVAL",
      `a secret in ${path} has less than ${SECRET_CHARACTERS_MIN} characters; make one with: openssl rand -hex 32`,
    );
  }
  // A node of 0.9.0 may prove itself with the file's first line read as UTF-8, even if the file is UTF-16.
  const undecoded = linesOf(bytes.toString()).slice(0, 1).filter(isLongEnough);
  return [...new Set([...secrets, ...undecoded])];
}

const linesOf = (text: string): readonly string[] => text.split("\n").flatMap((line) => line.trim() || []);

const isLongEnough = (secret: string): boolean => secret.length >= SECRET_CHARACTERS_MIN;
