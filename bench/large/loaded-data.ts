/** The data that is loaded once, and of which each part gets a copy. */
import { cpSync, existsSync, linkSync, renameSync } from "node:fs";
import { dirname } from "node:path";
import { temporaryDirectory } from "../harness/cleanup.ts";
import type { Run } from "./store.ts";
import { fill } from "./writes.ts";

/** Creates the directory of `run` with all data, unless it exists. An interrupted load leaves nothing. */
export async function loadOnce(run: Run, isSorted: boolean): Promise<void> {
  if (existsSync(run.directory)) return;
  using loading = temporaryDirectory(dirname(run.directory));
  await fill({ ...run, directory: loading.path }, isSorted);
  renameSync(loading.path, run.directory);
}

/** Tables never change, so the copy has hard links to them, which take neither time nor space. */
export function copyData(from: string, to: string): void {
  const linkTable = (source: string, target: string): boolean => {
    const isTable = /\.(table|sst)$/.test(source);
    if (isTable) linkSync(source, target);
    return !isTable;
  };
  cpSync(from, to, { recursive: true, filter: linkTable });
}
