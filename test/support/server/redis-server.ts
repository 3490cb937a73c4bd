import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "../free-port.ts";
import { RawClient } from "./raw-client.ts";

const program = Bun.which("redis-server");
const version = program === null ? "" : Bun.spawnSync([program, "--version"]).stdout.toString();
/** Whether the redis-server on the PATH is the version whose replies Flotilla follows. */
export const hasRedis72 = version.includes("v=7.2.");
/** The redis-server on the PATH, if it is 7.0 or 7.2. Other versions differ in many replies and encodings. */
export const REDIS_7 = /v=7\.[02]\./.test(version) ? program : null;

/** A real redis-server. `path`: the program. */
export interface RedisServer {
  readonly port: number;
  readonly directory: string;
  stop(): Promise<void>;
}

export async function startRedisServer(path: string, ...options: string[]): Promise<RedisServer> {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-redis-"));
  for (;;) {
    const port = freePorts(1)[0]!;
    const all = ["--port", `${port}`, "--bind", "127.0.0.1", "--save", "", "--dir", directory, ...options];
    const server = Bun.spawn([path, ...all], { stdout: "ignore" });
    let client: RawClient | undefined;
    while (client === undefined && server.exitCode === null) {
      client = await RawClient.connect(port).catch(() => undefined);
    }
    // Another process may have taken the port.
    if (client === undefined) continue;
    client.close();
    return {
      port,
      directory,
      stop: async () => {
        server.kill();
        await server.exited;
        rmSync(directory, { recursive: true, force: true });
      },
    };
  }
}
