/** Keys of all module types for the tests that move data, and nodes to move them between. */
import { type Client, type CommandArgument, connect } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { MODULE_SAMPLES } from "../generated/module-samples.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "./server/memory-node.ts";

/** `JSON.parse` would change its numbers and the order of its members. */
export const DOCUMENT = '{"z":1.0,"2":18446744073709551615,"a":[-0.0,1e308,"é\\n\u2028😀"],"more":true}';

const ITEMS = Array.from({ length: 300 }, (_, at) => `item ${at}`);

export interface TestNode extends AsyncDisposable {
  readonly client: Client;
  readonly address: string;
}

export async function startNode(options: MemoryNodeOptions = {}): Promise<TestNode> {
  const { node, port } = (await startMemoryNodes(1, options))[0]!;
  const address = `127.0.0.1:${port}`;
  const client = await connect({ addresses: [address], requestTimeoutMs: 30_000 });
  const stop = async (): Promise<void> => {
    client.close();
    await node.stop();
  };
  return { client, address, [Symbol.asyncDispose]: stop };
}

/** The large keys exceed the size up to which an import passes on a payload unchanged. */
export async function writeModuleKeys(client: Client): Promise<void> {
  const commands: CommandArgument[][] = [
    ["JSON.SET", "document", "$", DOCUMENT],
    ["PEXPIREAT", "document", 4_000_000_000_000],
    // JSON Lines gives these values other meanings in other types.
    ["JSON.SET", "document:null", "$", "null"],
    ["JSON.SET", "document:string", "$", '"7"'],
    ["JSON.SET", "document:base64", "$", '{"base64":"AA=="}'],
    ["JSON.SET", "document:large", "$", `["${"x".repeat(300_000)}",1.0]`],
    ["BF.MADD", "filter", ...ITEMS],
    ["PEXPIREAT", "filter", 4_000_000_000_000],
    ["BF.RESERVE", "filter:empty", 0.1, 10, "NONSCALING"],
    ["BF.RESERVE", "filter:large", 0.01, 1_000_000],
    ["BF.MADD", "filter:large", ...ITEMS.slice(0, 40)],
  ];
  for (const [type, { create, add }] of Object.entries(MODULE_SAMPLES))
    for (const command of [...create(`${type}:new`, "7"), ...create(type, "7"), ...add(type, ITEMS)])
      commands.push([...command]);
  for (const command of commands) await client.commandBytes(command);
}

/** By key: its type, its deadline, and the hash of its payload. */
export async function stateOf(client: Client): Promise<Record<string, unknown>> {
  const state: Record<string, unknown> = {};
  for await (const { key, type } of client.scan({ keysOnly: true, withTypes: true })) {
    const payload = await client.commandBytes<Uint8Array>(["DUMP", key]);
    state[fromUtf8(key)] = [type, await client.expiresAt(key), Bun.hash(payload)];
  }
  return state;
}
