import { FileError, type Log } from "./env.ts";
import { readTextFile } from "./text-file.ts";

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
  const secrets = readTextFile(path)
    .split("\n")
    .flatMap((line) => line.trim() || []);
  if (secrets.length === 0) throw new FileError("EINVAL", `${path} has no secret`);
  if (secrets.some(({ length }) => length < SECRET_CHARACTERS_MIN)) {
    throw new FileError(
      "EINVAL",
      `a secret in ${path} has less than ${SECRET_CHARACTERS_MIN} characters; make one with: openssl rand -hex 32`,
    );
  }
  return secrets;
}
