import { existsSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RUN_DIRECTORY } from "./programs.ts";

/**
 * A directory that `fill` creates the contents of, and that tests only read. Under `scripts/run-tests.ts`,
 * all processes of the run share it by its `name`. Otherwise each call fills a new one, which `using`
 * removes.
 */
export async function sharedDirectory(
  name: string,
  fill: (directory: string) => Promise<unknown>,
): Promise<Disposable & { readonly path: string }> {
  const shared = RUN_DIRECTORY && { path: join(RUN_DIRECTORY, name), [Symbol.dispose]: () => {} };
  if (shared && existsSync(shared.path)) return shared;

  using cleanup = new DisposableStack();
  const path = mkdtempSync(join(RUN_DIRECTORY ?? tmpdir(), `flotilla-${name}-`));
  cleanup.defer(() => rmSync(path, { recursive: true, force: true }));
  await fill(path);
  if (!shared) return Object.assign(cleanup.move(), { path });
  try {
    renameSync(path, shared.path);
  } catch (error) {
    // Another process may have finished first.
    if (!existsSync(shared.path)) throw error;
  }
  return shared;
}
