/** A Redis client for tests that write commands as lines of text. */
import { eventually } from "../eventually.ts";
import { RespClient } from "./resp-client.ts";

/** Sends lines as one pipeline. Returns the last reply, without type bytes and lengths. */
export type TextClient = ((...lines: string[]) => Promise<string>) & { client: RespClient; port: number };

export async function connectTo(port: number): Promise<TextClient> {
  const client = await RespClient.connect(port);
  const send = async (...lines: string[]): Promise<string> =>
    (await client.pipeline(lines.map((line) => line.split(" "))))
      .at(-1)!
      .replace(/[$*]-1/g, "nil")
      .replace(/^([$*]\d+(\r\n|$)|[:+])/gm, "")
      .replaceAll("\r\n", " ")
      .trim();
  return Object.assign(send, { client, port });
}

export const additions = (count: number, value = "v", key = "s"): string[] =>
  Array(count).fill(`XADD ${key} 1-* f ${value}`);

/** Sends a command on a new connection, and resolves when it has blocked. */
export async function block(
  redis: TextClient,
  line: string,
): Promise<{ reply: Promise<string>; client: RespClient }> {
  const blocked = async () => (await redis("CLIENT LIST")).split("flags=b").length;
  const before = await blocked();
  const send = await connectTo(redis.port);
  const reply = send(line);
  await eventually("the client blocks", async () => (await blocked()) > before);
  return { reply, client: send.client };
}
