/** The prompt as a person uses it, in a terminal of 60 columns, and with commands from a pipe. */
import { afterAll, afterEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../house/source-files.ts";
import { eventually } from "../support/eventually.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const CTRL_C = "\x03";
const CTRL_D = "\x04";
const CTRL_R = "\x12";

const cluster = sharedCluster({ nodes: 1, shards: 1 });
const home = mkdtempSync(join(tmpdir(), "flotilla-prompt-"));
let running: Prompt | undefined;
afterEach(async () => {
  running?.process.kill("SIGKILL");
  await running?.process.exited;
});
afterAll(() => rmSync(home, { recursive: true }));

const command = () => [process.execPath, join(ROOT, "src/bin/repl.ts"), "--addr", cluster().addresses()[0]!];

class Prompt {
  /** What was printed since the last keys. */
  said = "";
  readonly process: Bun.Subprocess;

  constructor() {
    const decoder = new TextDecoder();
    this.process = Bun.spawn(command(), {
      env: { ...process.env, HOME: home, TERM: "xterm" },
      terminal: {
        cols: 60,
        rows: 20,
        data: (_, data) => {
          this.said += decoder.decode(data, { stream: true });
        },
      },
    });
  }

  type(keys: string): void {
    this.said = "";
    this.process.terminal!.write(keys);
  }

  async says(text: string): Promise<void> {
    await eventually(text, () => Bun.stripANSI(this.said).includes(text)).catch((cause) => {
      throw new Error(`the prompt did not print ${text}, but: ${JSON.stringify(this.said)}`, { cause });
    });
  }
}

async function opened(): Promise<Prompt> {
  running = new Prompt();
  await running.says("> ");
  return running;
}

test("it hints at arguments, searches the history, and asks before it deletes several keys", async () => {
  const prompt = await opened();
  prompt.type("put ");
  await prompt.says("<key> <value>");
  prompt.type("user:1 Ada\r");
  await prompt.says("OK");
  prompt.type("get user:1\r");
  await prompt.says('"Ada"');
  prompt.type(`${CTRL_R}put`);
  await prompt.says("search the history: put  put user:1 Ada");
  prompt.type("\r");
  await prompt.says("OK");
  prompt.type("delete --prefix user:\r");
  await prompt.says('Delete 1 key with the prefix "user:"? (y/N)');
  prompt.type("y\r");
  await prompt.says("deleted 1 key");
  prompt.type("user set bob on >hunter2\r");
  await prompt.says("error: ");
  // Neither the answer nor the password was saved.
  expect(readFileSync(join(home, ".flotilla_history"), "utf8")).toEndWith("delete --prefix user:\n");
});

test(":set turns the hints off and on", async () => {
  const prompt = await opened();
  for (const choice of ["nohints", "hints"]) {
    prompt.type(`:set ${choice}\r`);
    await prompt.says("\n127.0.0.1");
    prompt.type("put ");
    await prompt.says("put ");
    prompt.process.terminal!.write("hinted 1\r");
    await prompt.says("OK\r\n127.0.0.1");
    expect(prompt.said.includes("<value>")).toBe(choice === "hints");
  }
});

test("Ctrl-C cancels the command that runs, and Ctrl-D leaves quietly", async () => {
  const prompt = await opened();
  const [node] = cluster().nodes;
  node!.pause();
  try {
    prompt.type("get a\r");
    await prompt.says("\n");
    prompt.type(CTRL_C);
    await prompt.says("(cancelled");
    prompt.type("get a\r");
    await prompt.says("\n");
    prompt.type(CTRL_D);
    expect(await prompt.process.exited).toBe(0);
    await prompt.says("(cancelled");
    expect(prompt.said).not.toMatch(/error|\bat /i);
  } finally {
    node!.resume();
  }
});

test("it shows a transaction, and prints messages above the typed line until Ctrl-C", async () => {
  const prompt = await opened();
  prompt.type("multi\r");
  await prompt.says("(TX)> ");
  prompt.type("discard\rsubscribe news\r");
  await prompt.says("(subscribed)> ");
  prompt.type("dbsi");
  await prompt.says("dbsi");
  await (await cluster().connect()).command(["PUBLISH", "news", "hello"]);
  await prompt.says(`3) "hello"\r\n${cluster().addresses()[0]}(subscribed)> dbsi`);
  prompt.type(CTRL_C);
  await prompt.says(`${cluster().addresses()[0]}> `);
});

test.each<[string, BufferEncoding]>([
  ["UTF-8", "utf8"],
  ["UTF-16", "utf16le"],
])("commands from a pipe in %s run up to exit", async (_, encoding) => {
  const child = Bun.spawn(command(), { stdin: "pipe", stdout: "pipe", stderr: "inherit" });
  const lines = ["\ufeff# a comment", "", "put grüße 1", "get grüße", "exit", "get grüße", ""];
  child.stdin.write(Buffer.from(lines.join("\r\n"), encoding));
  child.stdin.flush();
  // The pipe is still open.
  expect(await child.stdout.text()).toBe('OK\n"1"\n');
  expect(await child.exited).toBe(0);
  child.stdin.end();
});
