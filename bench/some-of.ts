import { InvalidArgumentError } from "commander";

/** Returns the parser of an option whose value is some of `names`, separated by commas. */
export function someOf(names: readonly string[]): (text: string) => string[] {
  return (text) => {
    const chosen = text.split(",");
    if (chosen.every((name) => names.includes(name))) return chosen;
    throw new InvalidArgumentError(`Expected some of ${names.join()}.`);
  };
}
