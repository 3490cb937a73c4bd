import { join } from "node:path";
import { bundleConsole } from "../src/server/http/console-bundle.ts";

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

/**
 * Compiles the entry file `entry` to an executable, for this machine's system unless `target` names another.
 * `runtime` is the path of Bun for that system. Without it, Bun downloads one.
 */
export async function compile(
  entry: string,
  outfile: string,
  target?: string,
  runtime?: string,
): Promise<void> {
  await Bun.build({
    entrypoints: [join(ROOT, entry)],
    target: "bun",
    format: "esm",
    // Bytecode cuts the start to a quarter. No test can run it on another system, so those get the source.
    bytecode: target === undefined,
    minify: { whitespace: true, syntax: true },
    define: { ...(await workerDefinition()), ...(await consoleDefinition()) },
    compile: {
      outfile,
      // Files in the working directory must not make the executable run code.
      autoloadBunfig: false,
      autoloadDotenv: false,
      ...(target === undefined ? {} : { target: target as Bun.Build.CompileTarget }),
      ...(runtime === undefined ? {} : { executablePath: runtime }),
    },
  });
}

/** The program of the engine's background thread, as `src/env/bun-background.ts` expects it. */
export async function workerDefinition(): Promise<Record<string, string>> {
  return { WORKER_SOURCE: JSON.stringify(await bundled("src/bin/background-worker.ts", "bun")) };
}

/** The web console, as `src/server/http/console-page.ts` expects it. */
export async function consoleDefinition(): Promise<Record<string, string>> {
  return { CONSOLE_BUNDLE: JSON.stringify(JSON.stringify(await bundleConsole())) };
}
