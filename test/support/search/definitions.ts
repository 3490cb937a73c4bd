/** Search through the client library. */
import type { Client } from "../../../src/client/client.ts";

const DEFINING = ["index_options", "index_definition", "attributes", "aliases", "stopwords_list"];

/** Divides each line at spaces. Each character is one byte. */
export async function runLines(client: Client, ...lines: readonly string[]): Promise<void> {
  for (const line of lines)
    await client.commandBytes(line.split(" ").map((word) => Buffer.from(word, "latin1")));
}

/** The parts of FT.INFO that describe each index, by its name. */
export async function definitionsOf(client: Client): Promise<Record<string, unknown[]>> {
  const definitions: Record<string, unknown[]> = {};
  for (const name of await client.commandBytes<(string | Uint8Array)[]>(["FT._LIST"])) {
    const info = await client.commandBytes<Map<string, unknown>>(["FT.INFO", name]);
    definitions[String(name)] = DEFINING.map((part) => info.get(part));
  }
  return definitions;
}

export async function totalOf(client: Client, index: string, query: string): Promise<unknown> {
  return (await client.commandBytes<Map<string, unknown>>(["FT.SEARCH", index, query])).get("total_results");
}
