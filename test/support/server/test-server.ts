import { afterEach } from "bun:test";
import type { ServerLimits } from "../../../src/net/limits.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "./memory-node.ts";

type StartServer = (limits?: Partial<ServerLimits>, options?: MemoryNodeOptions) => Promise<MemoryNode>;

/**
 * Returns a function that starts a cluster of one node. The nodes that a test starts are stopped after it.
 */
export function serverPerTest(): StartServer {
  const running: MemoryNode[] = [];
  afterEach(async () => {
    await Promise.all(running.splice(0).map(({ node }) => node.stop()));
  });
  return async (limits = {}, options = {}) => {
    const [started] = await startMemoryNodes(1, {
      ...options,
      server: { sweepMs: 5, stopMsMax: 200, ...limits },
    });
    running.push(started!);
    return started!;
  };
}
