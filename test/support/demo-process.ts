/** `flotilla demo` as a process, with a temporary directory of its own. */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { DemoNode, DemoState } from "../../src/demo/demo-state.ts";
import { CommandProcess } from "./command-process.ts";
import { eventually } from "./eventually.ts";
import { freePorts } from "./free-port.ts";
import { commandOf } from "./programs.ts";

/** The command line of a demo whose ports are free now. */
export function demoCommand(...flags: string[]): string[] {
  // A demo may add nodes.
  const [port] = freePorts(10);
  return [...commandOf("flotilla"), "demo", "--port", String(port), ...flags];
}

export function isAlive(pid: number): boolean {
  const state = Bun.spawnSync(["ps", "-o", "state=", "-p", String(pid)]).stdout.toString();
  // An orphan may never be reaped in a container.
  return state.trim() !== "" && !state.includes("Z");
}

export class DemoProcess {
  readonly command: CommandProcess;
  readonly #directory = mkdtempSync(join(tmpdir(), "flotilla-demo-test-"));
  /** The console's URL, after `serve`. */
  url = "";

  constructor(...flags: string[]) {
    const command = ["env", `TMPDIR=${this.#directory}`, ...demoCommand(...flags)];
    this.command = new CommandProcess(command, this.#directory);
  }

  static async serve(...flags: string[]): Promise<DemoProcess> {
    const demo = new DemoProcess("--serve", ...flags);
    await demo.command.says(/^Console: \S+\n/m).catch(async (error) => {
      await demo[Symbol.asyncDispose]();
      throw error;
    });
    demo.url = /^Console: (\S+)/m.exec(demo.command.out)![1]!;
    return demo;
  }

  /** The temporary directories that the demo has not deleted. */
  leftovers(): string[] {
    return readdirSync(this.#directory).filter((name) => name.startsWith("flotilla-demo-"));
  }

  fetch(path: string, init?: RequestInit): Promise<Response> {
    return fetch(this.url + path, init);
  }

  /** The status of a control route, followed by the problem's detail if there is one. */
  async post(path: string): Promise<string> {
    const response = await this.fetch(`/demo/${path}`, { method: "POST" });
    if (response.ok) return String(response.status);
    return `${response.status} ${((await response.json()) as { detail: string }).detail}`;
  }

  redis(...words: string[]): Promise<Response> {
    return this.fetch("/v1/command", { method: "POST", body: JSON.stringify(words) });
  }

  async state(): Promise<DemoState> {
    return (await (await this.fetch("/demo")).json()) as DemoState;
  }

  async until(what: string, condition: (state: DemoState) => boolean): Promise<DemoState> {
    let last: DemoState | undefined;
    return await eventually(
      what,
      async () => {
        last = await this.state();
        return condition(last) && last;
      },
      { intervalMs: 30 },
    ).catch((cause) => {
      throw new Error(`the demo's state stayed ${JSON.stringify(last)}`, { cause });
    });
  }

  untilNode(id: string, state: DemoNode["state"]): Promise<DemoState> {
    return this.until(`${id} is ${state}`, ({ nodes }) =>
      nodes.some((n) => n.id === id && n.state === state),
    );
  }

  untilLastEvent(pattern: RegExp): Promise<DemoState> {
    return this.until(String(pattern), ({ events }) => pattern.test(events.at(-1)?.text ?? ""));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.command.process.kill("SIGTERM");
    await this.command.exitCode().finally(() => this.command.kill());
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
