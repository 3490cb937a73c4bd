/**
 * Reads all data of a Redis server or a node with the commands of each type. It shares no code with the
 * commands that move data, and trusts neither `INFO` nor `DUMP`.
 */
import { endOfReply } from "../server/random/replies.ts";
import { RespClient } from "../server/resp-client.ts";

/** A server refuses to select the databases that it lacks. */
export const DATABASES = 20;
export const NAMED_KEYSPACE = "orders";

/** The type, value and deadline of each key, by its database and name, and the code of the functions. */
export async function contentsOf(port: number): Promise<Record<string, unknown>> {
  using client = await RespClient.connect(port);
  const libraries = itemsOf(await client.call("FUNCTION", "LIST", "WITHCODE"));
  const contents: Record<string, unknown> = {
    functions: libraries.map((library) => itemsOf(library).at(-1)).sort(),
  };
  for (const database of [...Array(DATABASES).keys(), NAMED_KEYSPACE]) {
    if ((await client.call("SELECT", `${database}`)) !== "+OK") continue;
    for (const name of itemsOf(await client.call("KEYS", "*")).map(textOf)) {
      const key = Buffer.from(name, "latin1");
      const [type, deadline] = await client.pipeline([
        ["TYPE", key],
        ["PEXPIRETIME", key],
      ]);
      contents[`${database} ${name}`] = [type, deadline, await valueAt(client, key, type!)];
    }
  }
  return contents;
}

async function valueAt(client: RespClient, key: Uint8Array, type: string): Promise<unknown> {
  switch (type) {
    case "+string":
      return client.call("GET", key);
    case "+list":
      return client.call("LRANGE", key, "0", "-1");
    case "+set":
      return itemsOf(await client.call("SMEMBERS", key)).sort();
    case "+zset":
      return client.call("ZRANGE", key, "0", "-1", "WITHSCORES");
    case "+hash": {
      const items = itemsOf(await client.call("HGETALL", key));
      return items.flatMap((item, at) => (at % 2 === 0 ? `${item} ${items[at + 1]}` : [])).sort();
    }
    case "+stream": {
      const value: unknown[] = [await client.call("XRANGE", key, "-", "+")];
      for (const group of itemsOf(await client.call("XINFO", "GROUPS", key)).map(itemsOf))
        value.push(group.slice(0, 8), await client.call("XPENDING", key, textOf(group[1]!)));
      return value;
    }
    case "+ReJSON-RL":
      return client.call("JSON.GET", key);
    default:
      throw new Error(`cannot read the type ${type}`);
  }
}

/** The undecoded items of an array. */
function itemsOf(reply: string): string[] {
  if (!reply.startsWith("*")) throw new Error(`expected an array, but found ${reply}`);
  const bytes = Buffer.from(`${reply}\r\n`, "latin1");
  const items: string[] = [];
  for (let at = bytes.indexOf("\n") + 1; at < bytes.length; ) {
    const end = endOfReply(bytes, at)!;
    items.push(bytes.toString("latin1", at, end - 2));
    at = end;
  }
  return items;
}

function textOf(bulk: string): string {
  return bulk.slice(bulk.indexOf("\n") + 1);
}
