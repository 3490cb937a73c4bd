import { eventually } from "../eventually.ts";
import { freePorts } from "../free-port.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import type { Peer } from "./redis-peers.ts";
import { RespClient } from "./resp-client.ts";

export const KVROCKS = Bun.which("kvrocks");

export async function startKvrocks(): Promise<Omit<Peer, "save">> {
  const directory = temporaryDirectory();
  const port = freePorts(1)[0]!;
  const options = ["--dir", directory.path, "--bind", "127.0.0.1", "--port", `${port}`];
  const server = Bun.spawn([KVROCKS!, ...options], { stdout: "ignore", stderr: "ignore" });
  const client = await eventually("Kvrocks listens", () => RespClient.connect(port).catch(() => undefined));
  return {
    port,
    url: `redis://127.0.0.1:${port}`,
    client,
    [Symbol.asyncDispose]: async () => {
      client[Symbol.dispose]();
      server.kill("SIGKILL");
      await server.exited;
      directory[Symbol.dispose]();
    },
  };
}
