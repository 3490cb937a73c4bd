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

/**
 * Version 0.2.0 reads every secret file as UTF-8, even a binary or UTF-16 one. If that yields valid secrets,
 * a node still proves itself with the first of them, so that rolling upgrades work. A node accepts all forms
 * of a secret, so the encoding may differ between nodes.
 */
function readSecrets(path: string): readonly string[] {
  const bytes = readSmallFile(path);
  const decoded = linesOf(decodeText(bytes));
  const secrets = [linesOf(bytes.toString()), decoded].find(
    (lines) => lines.length > 0 && lines.every(isLongEnough),
  );
  if (secrets === undefined) {
    throw new FileError(
      "EINVAL",
      decoded.length === 0
        ? `${path} has no secret`
        : `a secret in ${path} has less than ${SECRET_CHARACTERS_MIN} characters; make one with: openssl rand -hex 32`,
    );
  }
  // Only ASCII keeps all its entropy in the other forms.
  const ascii = decoded.filter((line) => isLongEnough(line) && /^[ -~]+$/.test(line));
  return [...new Set([...secrets, ...ascii, ...ascii.flatMap(utf16Forms)])];
}

/** The first lines of the UTF-16 files that contain `secret`, read as UTF-8. */
function utf16Forms(secret: string): readonly string[] {
  return [secret, `\ufeff${secret}`]
    .flatMap((text) => [text, `${text}\n`, `${text}\r\n`, `${text}\r`])
    .flatMap((text) => [Buffer.from(text, "utf16le"), Buffer.from(text, "utf16le").swap16()])
    .map((bytes) => linesOf(bytes.toString())[0]!);
}

const linesOf = (text: string): readonly string[] => text.split("\n").flatMap((line) => line.trim() || []);

const isLongEnough = (secret: string): boolean => secret.length >= SECRET_CHARACTERS_MIN;
