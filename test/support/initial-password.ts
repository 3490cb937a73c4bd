import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeProcess } from "./node-process.ts";

/** The client options for creating the first user on a node that runs with `--require-auth`. */
export function initialLogin({ address, dataDirectory }: NodeProcess): {
  readonly addresses: string[];
  readonly password: string;
} {
  return {
    addresses: [address],
    password: readFileSync(join(dataDirectory, "initial-password"), "utf8").trim(),
  };
}
