import { join } from "node:path";

const ROOT = join(import.meta.dir, "..");

/** The entry file `entry` with all files and libraries that it imports, as one. */
export async function bundled(
  entry: string,
  target: "node" | "bun",
  define: Readonly<Record<string, string>> = {},
  format: "esm" | "cjs" = "esm",
): Promise<string> {
  const { outputs } = await Bun.build({
    entrypoints: [join(ROOT, entry)],
    target,
    format,
    define: { ...define },
  });
  return outputs[0]!.text();
}

/** The program of the engine's background thread, for `WORKER_SOURCE` in `src/env/bun-background.ts`. */
export const workerSource = (): Promise<string> => bundled("src/bin/background-worker.ts", "bun");
