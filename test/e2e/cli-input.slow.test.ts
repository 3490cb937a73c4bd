/** The installed command and the prompt, with the files, scripts and mistakes of users. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { clientOptions } from "../../src/cli/connection-options.ts";
import { hintFor } from "../../src/cli/hints.ts";
import { ALL_COMMANDS } from "../../src/cli/prompt-commands.ts";
import { Repl } from "../../src/cli/repl.ts";
import { ROOT } from "../house/source-files.ts";
import { CLI } from "../support/cli.ts";
import { savedForms } from "../support/saved-forms.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 1 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-input-"));
afterAll(() => rmSync(directory, { recursive: true }));

function saved(name: string, content: string | Uint8Array): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

/** Runs a shell command without HOME, with `flotilla` on the PATH. */
async function shell(command: string, variables: Record<string, string> = {}) {
  const PATH = [join(ROOT, "bin"), process.env.PATH, dirname(process.execPath)].join(":");
  const env = { PATH, FLOTILLA_ADDR: cluster().addresses()[0]!, ...variables };
  const child = Bun.spawn(["sh", "-c", command], { cwd: directory, env, stderr: "pipe" });
  const [output, errors, code] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  return { output, errors, code };
}

function prompt(answers: string[] = []) {
  const lines: string[] = [];
  const repl = new Repl({
    address: "",
    look: { tables: true, colors: false, columns: 80, rows: 24 },
    connect: () => cluster().connect(),
    nowMs: () => 0,
    print: (text) => void lines.push(String(text)),
    printError: (text) => void lines.push(text),
    ask: async () => answers.shift() ?? "",
  });
  return { repl, say: (line: string) => repl.run(line).then(() => lines.splice(0).join("\n")) };
}

test("-h among other arguments is a usage error, not a successful command", async () => {
  for (const command of ["flotilla -h db1 put k v", "flotilla put k -h"]) {
    expect(await shell(command)).toMatchObject({ code: 2, errors: expect.stringContaining("--addr") });
  }
  expect((await shell("echo 'put k --help' | flotilla repl")).code).toBe(1);
});

test("the error for a URL as an address does not show its password", async () => {
  const { code, errors } = await shell("flotilla ping", { FLOTILLA_ADDR: "redis://u:hunter,2@127.0.0.1:1" });
  expect([code, errors.includes("hunter"), errors.includes("not a URL")]).toEqual([2, false, true]);
});

test("the command runs no code from the working directory, but reads its FLOTILLA_ variables", async () => {
  mkdirSync(join(directory, "project"));
  saved("project/preload.ts", 'console.log("preloaded");');
  saved("project/bunfig.toml", 'preload = ["./preload.ts"]');
  saved("project/.env", `FLOTILLA_ADDR=${cluster().addresses()[0]}`);
  expect(await shell("cd project; unset FLOTILLA_ADDR; flotilla put a 1")).toEqual({
    output: "OK\n",
    errors: "",
    code: 0,
  });
});

test("a script names the lines that fail, and stops after a failed use", async () => {
  saved("script", Buffer.from("# caf\xe9\nput s #fff\nput s caf\xe9\nuse tpm\nput s wrong\n", "latin1"));
  const { code, errors } = await shell("flotilla repl < script");
  expect(code).toBe(1);
  expect(errors).toMatch(/^error: line 3: invalid character.*\nerror: line 4: .*tpm.*\nstopped at line 4/);
  expect(await prompt().say("get s")).toBe('"#fff"');
  saved("redis-script", "use tpm\nget s\n");
  expect((await shell("flotilla repl --redis < redis-script")).output).toContain("#fff");
});

test("a script that ends inside a transaction fails, and one stops after a failed WATCH", async () => {
  saved("open", "MULTI\nset in-multi 1\n");
  expect(await shell("flotilla repl < open")).toMatchObject({ code: 1, output: "OK\nQUEUED\n" });
  saved("unguarded", "WATCH --key in-multi\nMULTI\nset in-multi 1\nEXEC\n");
  expect((await shell("flotilla repl < unguarded")).errors).toContain("stopped at line 1");
  expect(await prompt().say("get in-multi")).toBe("(nil)");
});

test("repl --keyspace runs a script in that keyspace, or not at all", async () => {
  const { say } = prompt();
  const command = "echo put o 1 | flotilla repl --keyspace orders";
  expect(await shell(command)).toMatchObject({ code: 1, output: "" });
  await say("keyspace create orders");
  expect(await shell(command)).toMatchObject({ code: 0, output: "OK\n" });
  expect([await say("get o"), await say("use orders"), await say("get o")]).toEqual([
    "(nil)",
    "keyspace orders",
    '"1"',
  ]);
});

test("an argument with invalid UTF-8 is reported, and a real U+FFFD is stored", async () => {
  expect((await shell("flotilla put u \"$(printf 'caf\\351')\"")).errors).toMatch(/argument 3 .*UTF-8/);
  expect(await shell("flotilla put u \ufffd --if-absent")).toMatchObject({ code: 0, output: "OK\n" });
});

test("under npm, help shows the separator, and a flag that npm took stops the command", async () => {
  const npm = { npm_config_user_agent: "npm/10", npm_lifecycle_event: "cli" };
  const command = `"${process.execPath}" "${CLI}"`;
  expect((await shell(`${command} -h`, npm)).output).toContain("$ npm run cli -- put greeting");
  expect(await shell(`${command} put a 2`, { ...npm, npm_config_if_absent: "true" })).toMatchObject({
    code: 2,
    output: "",
  });
});

test("a tilde in a configuration file is the home directory, unless the literal path exists", async () => {
  saved("node.toml", 'join-token-file = "~/token"');
  const start = async () =>
    (await shell("flotilla node --id n9 --config node.toml --join 127.0.0.1:1", { HOME: directory })).errors;
  expect(await start()).toContain(join(directory, "token"));
  mkdirSync(join(directory, "~"));
  saved("~/token", "");
  expect(await start()).toContain("~/token, which is empty");
});

test("engine refuses the data directory of a running node", async () => {
  const data = cluster().nodes[0]!.dataDirectory;
  expect((await shell(`flotilla engine verify "${data}"`)).errors).toContain(`${data} is open already`);
});

test.each(["flushdb", "flushall"])("%s needs --yes in a script", async (line) => {
  await shell("flotilla put a 1");
  expect(await shell(`flotilla ${line}`)).toMatchObject({
    code: 1,
    errors: expect.stringContaining("add --yes"),
  });
  expect((await shell("flotilla exists a")).code).toBe(0);
  expect(await shell(`flotilla ${line} --yes`)).toMatchObject({ code: 0, errors: "" });
  expect((await shell("flotilla exists a")).code).toBe(1);
});

test("keyspace drop asks on a terminal, and otherwise needs --yes", async () => {
  const { say } = prompt(["n", "y"]);
  for (const name of ["t1", "t2", "t3"]) await say(`keyspace create ${name}`);
  expect(await say("keyspace drop t1")).toBe("nothing was changed");
  expect(await say("keyspace drop t1")).toStartWith("dropped t1");
  expect(await say("keyspace drop t2 --yes")).toStartWith("dropped t2");
  expect((await shell("flotilla keyspace drop t3")).code).toBe(1);
  expect((await shell("flotilla keyspace drop t3 --yes")).output).toStartWith("dropped t3");
});

test.each([
  ["SET Case V", "OK"],
  ["KEYSPACE LIST", "default"],
  ["HELP GET", "Usage: get"],
  ["get -h", "Usage: get"],
  ["KEYS none*", "(empty array)"],
  ["dbsize", "(integer) "],
  ["set k v EX 10", "OK"],
  ["clear", "\x1b[2J"],
  ["help constructor", "unknown command"],
  ["a\x1bb", "a\\u001bb"],
  ["user set bob --new-password", "password is missing"],
  ["status", "\none node, no redundancy\n"],
])("the prompt answers %j with %j", async (line, expected) => {
  expect(await prompt().say(line)).toContain(expected);
});

test("help names every command on one screen", async () => {
  const help = await prompt().say("help");
  expect(help.split("\n").length).toBeLessThan(24);
  expect(ALL_COMMANDS.filter(({ name }) => !help.includes(` ${name}`))).toEqual([]);
  expect(hintFor("constructor ")).toBe("");
});

test.each([
  ["drain n", "n1 "],
  ["transfer-leader n1 --from ", "n1 "],
  ["member add ", "n1 "],
  ["USE d", "default "],
  ["keyspace show d", "default "],
  ["keyspace dr", "drop "],
  ['put "a b" c --t', "--ttl "],
  ["get a --consistency q", "quorum "],
  ["help dr", "drain "],
])("Tab completes %j with %j", async (line, expected) => {
  const { repl } = prompt();
  await repl.connect();
  expect((await repl.complete(line))[0]).toEqual([expected]);
});

test("password and PEM files are read in every encoding", async () => {
  const pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
  for (const [at, form] of savedForms(" pässword \n\n").entries()) {
    const settings = { passwordFile: saved("password", form), tlsCa: saved("ca", savedForms(pem)[at]!) };
    expect(await clientOptions(settings, {}, undefined)).toMatchObject({
      password: " pässword ",
      tls: { ca: pem },
    });
  }
});

test("a user logs in with a non-ASCII name and path, and is told of a trailing space in the file", async () => {
  saved("new", Buffer.from("\ufeffpässword\r\n\r\n", "utf16le"));
  saved("密码", "pässword\r\n");
  saved("spaced", "pässword \r\n");
  expect(await shell("flotilla user set josé allkeys +@all --new-password < new")).toMatchObject({ code: 0 });
  expect(await shell("flotilla --user josé --password-file 密码 put j 1", { HOME: directory })).toMatchObject(
    { output: "OK\n" },
  );
  expect(await shell("flotilla --user josé --password-file spaced put j 1 2>&1")).toMatchObject({
    output: expect.stringContaining("the password begins or ends with white space"),
  });
});
