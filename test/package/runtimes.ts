import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { installBuiltPackage } from "../support/built-package.ts";
import { HANGING_WAIT_MS } from "../support/hang-limit.ts";

/** What runs programs that use the package. Node is missing on some machines that have Bun. */
export const RUNTIMES = ["node", "bun"].filter((name) => name === "bun" || Bun.which(name) !== null);

/** A project that depends on the package. */
export class Project implements Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), "flotilla-project-"));

  constructor() {
    installBuiltPackage(this.directory);
  }

  /** Where the package is installed. */
  get packageDirectory(): string {
    return join(this.directory, "node_modules/flotilla");
  }

  /** Adds a program as JavaScript, from TypeScript. */
  add(name: string, source: string): void {
    const transpiler = new Bun.Transpiler({ loader: "ts", target: "node" });
    writeFileSync(join(this.directory, name), transpiler.transformSync(source));
  }

  addFile(name: string, path: string): void {
    this.add(name, readFileSync(path, "utf8"));
  }

  /** `asTests`: the program uses `node:test`, which Bun has only in `bun test`. */
  async run(
    runtime: string,
    name: string,
    options: {
      readonly env?: Record<string, string>;
      readonly asTests?: boolean;
      readonly args?: readonly string[];
      readonly msMax?: number;
    } = {},
  ): Promise<{ readonly code: number; readonly output: string }> {
    const { env = {}, asTests = false, args = [], msMax = HANGING_WAIT_MS } = options;
    const command =
      runtime === "bun" ? [process.execPath, ...(asTests ? ["test", `--timeout=${msMax}`] : [])] : [runtime];
    const child = Bun.spawn(["sh", "-c", '"$@" 2>&1', "sh", ...command, `./${name}`, ...args], {
      cwd: this.directory,
      env: { ...process.env, ...env },
      stdin: "ignore",
      stdout: "pipe",
      timeout: msMax,
    });
    return { output: await child.stdout.text(), code: await child.exited };
  }

  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true });
  }
}
