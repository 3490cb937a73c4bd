import { expect, spyOn, test } from "bun:test";
import { eventually } from "../../../../test/support/eventually.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { systemClock } from "../../../env/system-clock.ts";

/** Runs `body` with one client on each of three nodes, named `c0` to `c2`. */
async function withClients(
  options: MemoryNodeOptions,
  body: (clients: readonly RespClient[], ids: readonly string[]) => Promise<void>,
): Promise<void> {
  const nodes = await startMemoryNodes(3, { timings: { tickMs: 20 }, ...options });
  const clients = await Promise.all(nodes.map(({ port }) => RespClient.connect(port)));
  try {
    const ids: string[] = [];
    for (const [i, client] of clients.entries()) {
      await client.call("CLIENT", "SETNAME", `c${i}`);
      ids.push((await client.call("CLIENT", "ID")).slice(1));
    }
    await body(clients, ids);
  } finally {
    for (const client of clients) client[Symbol.dispose]();
    await Promise.all(nodes.map(({ node }) => node.stop()));
  }
}

async function listed(client: RespClient, ...options: string[]): Promise<string[]> {
  const list = await client.call("CLIENT", "LIST", ...options);
  return Array.from(list.matchAll(/ name=(\w+)/g), ([, name]) => name!).sort();
}

test("CLIENT LIST and CLIENT KILL cover the clients of all nodes", () =>
  withClients({}, async ([first, second, third], ids) => {
    expect(new Set(ids).size).toBe(3);
    expect(ids.map(Number).every(Number.isSafeInteger)).toBe(true);
    await eventually("all clients are listed", async () => (await listed(first!)).length === 3);
    expect(await listed(first!, "ID", ids[0]!, ids[2]!)).toEqual(["c0", "c2"]);
    await second!.call("SUBSCRIBE", "news");
    expect(await listed(first!, "TYPE", "pubsub")).toEqual(["c1"]);

    const [, address] = /addr=(\S+)/.exec(await third!.call("CLIENT", "INFO"))!;
    expect(await first!.call("CLIENT", "KILL", "ID", ids[1]!, "TYPE", "normal")).toBe(":0");
    expect(await first!.call("CLIENT", "KILL", address!)).toBe("+OK");
    await third!.raw.end();
    expect(await first!.call("CLIENT", "KILL", "USER", "default", "SKIPME", "no")).toBe(":2");
    await second!.raw.end();
    await first!.raw.end();
  }));

test("CLIENT KILL LADDR closes the clients that are connected to one address", () =>
  withClients({}, async ([first, second, third]) => {
    await eventually("all clients are listed", async () => (await listed(first!)).length === 3);
    const addressOf = async (client: RespClient): Promise<string> =>
      / laddr=(127\.0\.0\.1:\d+) /.exec(await client.call("CLIENT", "INFO"))![1]!;
    const own = await addressOf(first!);
    expect(await first!.call("CLIENT", "KILL", "LADDR", own)).toBe(":0");
    expect(await first!.call("CLIENT", "KILL", "LADDR", await addressOf(second!))).toBe(":1");
    await second!.raw.end();
    expect(await first!.call("CLIENT", "KILL", "LADDR", own, "SKIPME", "no")).toBe(":1");
    expect(await third!.call("PING")).toBe("+PONG");
  }));

test("CLIENT KILL MAXAGE closes the old clients of all nodes", () => {
  const clock = systemClock();
  return withClients({ clock }, async ([first, second, third]) => {
    await eventually("all clients are listed", async () => (await listed(first!)).length === 3);
    expect(await first!.call("CLIENT", "KILL", "MAXAGE", "0")).toBe("-ERR maxage should be greater than 0");
    expect(await first!.call("CLIENT", "KILL", "MAXAGE", "3600")).toBe(":0");
    const nowMs = clock.nowMs.bind(clock);
    spyOn(clock, "nowMs").mockImplementation(() => nowMs() + 1000);
    await eventually("all clients are listed", async () => (await listed(first!)).length === 3);
    expect(await first!.call("CLIENT", "KILL", "MAXAGE", "1")).toBe(":2");
    await Promise.all([second!.raw.end(), third!.raw.end()]);
  });
});

test("with redirects, they cover only the asked node", () =>
  withClients({ redirect: "moved" }, async ([first, second], ids) => {
    expect(await listed(first!)).toEqual(["c0"]);
    expect(await first!.call("CLIENT", "KILL", "ID", ids[1]!)).toBe(":0");
    expect(await second!.call("PING")).toBe("+PONG");
  }));
