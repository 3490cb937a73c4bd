/** Nodes on copies of data directories. */
import { expect } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "./eventually.ts";
import { freePorts } from "./free-port.ts";
import { NodeProcess } from "./node-process.ts";

export function backupDirectory({ dataDirectory }: NodeProcess): string {
  return join(dataDirectory, "..", "backup");
}

export function backUp(node: NodeProcess): void {
  cpSync(node.dataDirectory, join(backupDirectory(node), node.id), { recursive: true });
}

/** A process for the backup of `node`. */
export function copyOf(node: NodeProcess, port = freePorts(1)[0]!, ...flags: string[]): NodeProcess {
  return new NodeProcess(node.id, port, ["--data", join(backupDirectory(node), node.id), ...flags]);
}

/** Starts `node`, which must print `reason` and exit with `code`. */
export async function expectRefusal(node: NodeProcess, reason: string, code: number): Promise<void> {
  try {
    await node.start();
    await eventually(
      `${node.id} exits with "${reason}"`,
      () => !node.isRunning && node.lines.join().includes(reason),
    );
    expect(node.lines).toContain(`--- ${node.id} ended: exit code ${code}`);
  } finally {
    await node.kill();
  }
}
