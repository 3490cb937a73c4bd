/** The options that `import` and `export` share. */
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { type CommandOption, type JobContext, type Options, UsageError } from "../command.ts";
import { bytesOf, textOf } from "./arguments.ts";

interface Format {
  readonly name: string;
  readonly pattern: RegExp;
}

const namesOf = (formats: readonly Format[]): string => formats.map(({ name }) => name).join(", ");

export function formatOption(formats: readonly Format[]): CommandOption {
  return {
    flags: "--format <name>",
    summary: `format of the file: ${namesOf(formats)} (default: detected from the extension)`,
  };
}

/** The message omits the location, which may hold a password. */
export function chosenFormat<Chosen extends Format>(
  formats: readonly Chosen[],
  location: string,
  options: Options,
): Chosen {
  if (location === "-") throw new UsageError("standard input and output are not supported; name a file.");
  if (/^(\w+\+)?unix:|\.sock$/i.test(location))
    throw new UsageError(
      "Unix sockets are not supported; give the server a TCP port, and name redis://host:port.",
    );
  if (/^[a-z][\w+.-]*:\/\//i.test(location))
    throw new UsageError("this URL is not supported; name a local file, and copy it with another tool.");
  const wanted = textOf(bytesOf(options.format))?.toLowerCase();
  const format = formats.find(({ name, pattern }) =>
    wanted === undefined ? pattern.test(location) : name === wanted,
  );
  if (format !== undefined) return format;
  const problem =
    wanted === undefined ? "the extension names no known format" : `the format "${wanted}" is unknown`;
  throw new UsageError(`${problem}; --format takes ${namesOf(formats)}.`);
}

export function chosenKeyspace({ keyspace }: JobContext): string | undefined {
  return keyspace === "0" ? DEFAULT_KEYSPACE : keyspace;
}
