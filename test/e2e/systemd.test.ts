/** What a node tells systemd. `test/deploy/guest` runs the units under the real one. */
import { dlopen } from "bun:ffi";
import { expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { hasGlibc } from "../support/prerequisites.ts";
import { commandOf } from "../support/programs.ts";

const [AF_UNIX, SOCK_DGRAM, MSG_DONTWAIT] = [1, 2, 0x40];

function temporaryDirectory() {
  const path = mkdtempSync(join(tmpdir(), "flotilla-systemd-"));
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true }) };
}

/** Bun has no Unix datagram sockets. */
function listen(path: string) {
  const { socket, bind, recv, close } = dlopen("libc.so.6", {
    socket: { args: ["i32", "i32", "i32"], returns: "i32" },
    bind: { args: ["i32", "ptr", "u32"], returns: "i32" },
    recv: { args: ["i32", "ptr", "u64", "i32"], returns: "i32" },
    close: { args: ["i32"], returns: "i32" },
  }).symbols;
  const descriptor = socket(AF_UNIX, SOCK_DGRAM, 0);
  const address = Buffer.from([AF_UNIX, 0, ...Buffer.from(path)]);
  expect(bind(descriptor, address, address.length)).toBe(0);
  const bytes = Buffer.alloc(100);
  const receive = () => {
    const length = recv(descriptor, bytes, bytes.length, MSG_DONTWAIT);
    return length > 0 && bytes.toString("utf8", 0, length);
  };
  return { receive, [Symbol.dispose]: () => void close(descriptor) };
}

test.skipIf(!hasGlibc).each([
  ["--peers", ""],
  ["--join", "@"],
])("a node with %s completes its start without the other nodes", async (flag, prefix) => {
  using directory = temporaryDirectory();
  const name = prefix + join(directory.path, "notify");
  using socket = listen(name.replace("@", "\0"));
  const [port, absent] = freePorts(2);
  const others = flag === "--peers" ? `n1=127.0.0.1:${port},n2=127.0.0.1:${absent}` : `127.0.0.1:${absent}`;
  const flags = ["--id", "n1", "--port", `${port}`, "--data", join(directory.path, "n1"), flag, others];
  await using _node = Bun.spawn([...commandOf("node"), ...flags], {
    env: { ...process.env, NOTIFY_SOCKET: name },
    stdio: ["ignore", "ignore", "ignore"],
  });
  expect(await eventually("a notification", socket.receive)).toBe("READY=1");
});

test.each([
  [true, /^<3>--id is missing.*\n(<3>.*\n|\n)*$/],
  [false, /^--id is missing/],
])("an error has its priority only if it goes to the journal: %p", async (isJournal, expected) => {
  using directory = temporaryDirectory();
  const log = join(directory.path, "log");
  writeFileSync(log, "");
  const { dev, ino } = statSync(isJournal ? log : directory.path, { bigint: true });
  const env = { ...process.env, JOURNAL_STREAM: `${dev}:${ino}` };
  expect(await Bun.spawn([...commandOf("node")], { env, stderr: Bun.file(log) }).exited).toBe(2);
  expect(readFileSync(log, "utf8")).toMatch(expected);
});
