/** Parsers for the values of options. */
import { InvalidArgumentError } from "commander";

type Parser<Value> = (text: string) => Value;

export function whole(min: number, max = 1_000_000_000): Parser<number> {
  return (text) => {
    const value = text.trim() === "" ? Number.NaN : Number(text);
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(`Expected a whole number from ${min} to ${max}.`);
  };
}

export function positive(text: string): number {
  if (Number(text) > 0) return Number(text);
  throw new InvalidArgumentError("Expected a number above zero.");
}

/** Values that are separated by commas. */
export function listOf<Value>(parse: Parser<Value>): Parser<readonly Value[]> {
  return (text) => text.split(",").map(parse);
}

export function someOf<Name extends string>(names: readonly Name[]): Parser<readonly Name[]> {
  return listOf((text) => {
    if (names.includes(text as Name)) return text as Name;
    throw new InvalidArgumentError(`Expected some of ${names.join()}.`);
  });
}

export function pattern(text: string): RegExp {
  try {
    return new RegExp(text);
  } catch (error) {
    throw new InvalidArgumentError((error as Error).message);
  }
}
