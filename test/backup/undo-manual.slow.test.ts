/**
 * Follows "Undo a mistake" in `docs/backup.md` on a terminal, in the shell that `docs/security.md` sets up.
 */

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/client/client.ts";
import { ROOT } from "../house/source-files.ts";
import { TestStore } from "../support/backups.ts";
import { documented } from "../support/deploy/image.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { freePorts } from "../support/free-port.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { NodeProcess } from "../support/node-process.ts";
import { commandsOf, isShown, type ShownCommand } from "../support/shell-session.ts";
import { onTerminal, PASSWORD, type Running } from "../support/terminal-session.ts";

const KEYS = 5000;
const [LIST, RESTORE, , ROLL_BACK] = [
  ...readFileSync(join(ROOT, "docs/backup.md"), "utf8").matchAll(/^```console\n(.*?)^```$/gms),
].flatMap(([, block]) => commandsOf(block!)) as [ShownCommand, ShownCommand, ShownCommand, ShownCommand];

test("the manual's steps undo a deletion in a secure cluster", async () => {
  using store = new TestStore();
  await using cleanup = new AsyncDisposableStack();
  const [port] = freePorts(1) as [number];
  const address = `127.0.0.1:${port}`;
  let exports = "";
  const start = (line: string, answer = "y"): Running =>
    cleanup.use(onTerminal(exports + line, store.location, answer));
  const run = async (line: string, code = 0, answer = "y"): Promise<string> => {
    const ended = await start(line, answer).ended;
    expect(ended.code, ended.shown).toBe(code);
    return ended.shown;
  };
  await run("flotilla certs init");
  await run("flotilla certs node n1 --host 127.0.0.1");
  const [ca, cert, key] = ["ca.crt", "n1.crt", "n1.key"].map((name) => join(store.location, "certs", name));
  const flags = ["--tls-ca", ca!, "--tls-cert", cert!, "--tls-key", key!, "--require-tls", "--require-auth"];
  const node = new NodeProcess("n1", port, [
    "--data",
    join(store.location, "data/n1"),
    "--groups",
    "2",
    ...flags,
  ]);
  cleanup.defer(async () => void (await node.kill()));
  await node.start();
  const setup = documented("user set admin", "security.md") + documented("user set shop", "security.md");
  for (const line of setup.replace("10.0.0.1:7001", address).replace("ca.crt", ca!).trim().split("\n")) {
    if (line.startsWith("export")) exports += `${line}\n`;
    else await run(line);
  }
  const tls = { ca: readFileSync(ca!, "utf8") };
  const client = cleanup.use(
    await connect({
      addresses: [address],
      tls,
      user: "admin",
      password: PASSWORD,
      ...laneTimeouts().client,
    }),
  );
  await client.putMany(Array.from({ length: KEYS - 1 }, (_, n) => [`customer:${n}`, `name ${n}`]));
  for (const name of ["customer:hash", "shop:cart"]) await client.command(["HSET", name, "a", "1"]);
  await client.put("other", "old");
  start(`${documented("--follow", "backup.md").trim()} --interval 200ms`);
  await untilCurrent(store.child("archive"));

  await client.put("customer:7", "changed");
  await client.put("other", "new");
  await run("flotilla delete --prefix customer: --yes");
  await client.put("customer:1", "written since");
  await untilCurrent(store.child("archive"));
  const listed = await run(LIST.command);
  expect(listed).not.toContain("password");
  expect(listed.match(/ del .*/g)).toEqual([expect.stringContaining(`and ${KEYS - 1} more`)]);
  // The keys vary.
  expect(isShown(listed, LIST.output.replace(/del .*/, "del ..."), true), listed).toBe(true);
  const until = /^ +\S+ +(\S+) +del /m.exec(listed)![1]!;
  const withTime = (text: string): string => text.replace(/\d{4}-\S+Z/, until);
  expect(await run(withTime(RESTORE.command), 1, "n")).toContain("nothing was changed");
  expect(await client.exists("customer:7")).toBe(false);
  const restored = await run(withTime(RESTORE.command), 1);
  expect(isShown(restored, `...\n${withTime(RESTORE.output)}`, false), restored).toBe(true);
  expect(await client.command<string[]>(["MGET", "customer:1", "customer:7", "other"])).toEqual([
    "written since",
    "changed",
    "new",
  ]);
  expect(await client.command<string>(["HGET", "customer:hash", "a"])).toBe("1");

  await client.command(["MSET", "customer:1", "name 1", "customer:7", "bad", "customer:test", "bad"]);
  const rollBack = await run(withTime(ROLL_BACK.command));
  expect(isShown(rollBack, `...\n${withTime(ROLL_BACK.output)}`, false), rollBack).toBe(true);

  // The application's user has neither RESTORE nor the keys of others.
  await client.command(["DEL", "shop:cart", "other"]);
  await untilCurrent(store.child("archive"));
  const asShop = (prefix: string): string =>
    `flotilla restore archive --user shop --only-missing --since ${until} --prefix ${prefix}`;
  expect(await run(asShop("other"), 1)).toContain('skipped key "other"');
  await run(asShop("shop:"));
  expect([await client.command(["HGET", "shop:cart", "a"]), await client.exists("other")]).toEqual([
    "1",
    false,
  ]);
});
