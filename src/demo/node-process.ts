/**
 * Starts a node as a child process. It stops when its standard input ends, so it does not outlive this
 * process.
 */
import type { Subprocess } from "bun";
import { isSettingVariable } from "../node/command-line/settings-variables.ts";
import { selfCommand } from "./self.ts";

export interface NodeProcess {
  readonly process: Subprocess<"pipe", "pipe", "pipe">;
  /** Resolves when the process has ended and its last log line was passed on. */
  readonly ended: Promise<unknown>;
}

interface NodeListener {
  onServes(): void;
  /** The node knows a leader of every shard. */
  onReady(): void;
  onLog(line: string): void;
}

/** `args`: the arguments of `flotilla node`. */
export function spawnNode(args: readonly string[], listener: NodeListener): NodeProcess {
  const child = Bun.spawn([...selfCommand("node"), ...args, "--stop-with-stdin"], {
    // These variables describe one node. Inherited, they could make all nodes advertise one address or join
    // another cluster.
    env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !isSettingVariable(name))),
    stdin: "pipe",
    stdout: "pipe",
    stderr: "pipe",
    // In sessions of their own, the nodes do not get the signals of this process's terminal.
    detached: true,
  });
  void eachLine(child.stdout, (line) => {
    listener.onServes();
    if (/^ready|"event":"ready"/.test(line)) listener.onReady();
  });
  return { process: child, ended: Promise.all([child.exited, eachLine(child.stderr, listener.onLog)]) };
}

async function eachLine(stream: ReadableStream<Uint8Array>, onLine: (line: string) => void): Promise<void> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of stream) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop()!;
    for (const line of lines) onLine(line);
  }
  if (rest !== "") onLine(rest);
}
