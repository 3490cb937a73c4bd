import { afterAll, expect, test } from "bun:test";
import * as nodeFs from "node:fs";
import { existsSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bunFileSystem, type ShortCalls } from "./bun-fs.ts";
import { FileError, type FileSystem } from "./env.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-fs-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const fs = bunFileSystem();
const path = (name: string): string => join(directory, name);

function codeOf(action: () => unknown): string {
  try {
    action();
  } catch (error) {
    if (error instanceof FileError) return error.code;
    throw error;
  }
  return "nothing thrown";
}

test("files are created, written, read, truncated, renamed and removed", async () => {
  const handle = fs.open(path("a"), "create");
  handle.write(Buffer.from("..hello.."), 2, 7, 0);
  handle.write(Buffer.from("!"), 0, 1, 7);
  await handle.sync();
  handle.syncNow();
  expect(handle.size()).toBe(8);
  const target = Buffer.alloc(12, "-");
  expect(handle.read(target, 1, 10, 0)).toBe(8);
  expect(target.toString("latin1")).toBe("-hello\0\0!---");
  expect(handle.read(target, 0, 5, 100)).toBe(0);
  handle.truncate(3);
  expect(handle.size()).toBe(3);
  handle.close();
  handle.close();
  fs.rename(path("a"), path("b"));
  await fs.syncDirectory(directory);
  fs.syncDirectorySync(directory);
  expect([fs.exists(path("a")), fs.exists(path("b"))]).toEqual([false, true]);
  fs.makeDirectory(path("x/y"));
  expect(fs.list(directory)).toEqual(["b", "x"]);
  expect(fs.list(path("nowhere"))).toEqual([]);
  fs.remove(path("b"));
  fs.remove(path("b"));
  expect(fs.exists(path("b"))).toBe(false);
});

test("a link is a second name of the same file, and never replaces a file", () => {
  const handle = fs.open(path("one"), "create");
  fs.link(path("one"), path("two"));
  handle.write(Buffer.from("x"), 0, 1, 0);
  handle.close();
  fs.remove(path("one"));
  const second = fs.open(path("two"), "read");
  expect(second.size()).toBe(1);
  second.close();
  fs.open(path("three"), "create").close();
  expect(codeOf(() => fs.link(path("two"), path("three")))).toBe("EEXIST");
  expect(codeOf(() => fs.link(path("none"), path("four")))).toBe("ENOENT");
  expect(fs.exists(path("four"))).toBe(false);
});

test("directories are renamed to a free name with their content, and removed when empty", () => {
  fs.makeDirectory(path("d.tmp"));
  fs.open(path("d.tmp/file"), "create").close();
  fs.rename(path("d.tmp"), path("d"));
  expect([fs.exists(path("d.tmp")), fs.list(path("d"))]).toEqual([false, ["file"]]);
  expect(codeOf(() => fs.removeDirectory(path("d")))).toBe("ENOTEMPTY");
  fs.makeDirectory(path("d.tmp"));
  expect(codeOf(() => fs.rename(path("d.tmp"), path("d")))).toBe("ENOTEMPTY");
  fs.removeDirectory(path("d.tmp"));
  fs.remove(path("d/file"));
  fs.removeDirectory(path("d"));
  expect(fs.exists(path("d"))).toBe(false);
  expect(codeOf(() => fs.removeDirectory(path("d")))).toBe("ENOENT");
});

test("errors carry the errno name and the path", () => {
  fs.open(path("there"), "create").close();
  expect(codeOf(() => fs.open(path("there"), "create"))).toBe("EEXIST");
  expect(codeOf(() => fs.open(path("missing"), "read"))).toBe("ENOENT");
  expect(codeOf(() => fs.open(path("missing"), "write"))).toBe("ENOENT");
  const handle = fs.open(path("there"), "read");
  expect(codeOf(() => handle.write(Buffer.from("x"), 0, 1, 0))).toBe("EBADF");
  handle.close();
  expect(() => fs.open(path("missing"), "read")).toThrow(`cannot open ${path("missing")}`);
});

/** A file system that transfers at most `most` bytes per call, and fails with `code` after `calls` calls. */
function shortened(most: number, calls = Number.POSITIVE_INFINITY, code = "EIO") {
  let left = calls;
  const cut = (length: number): number => {
    if (left-- <= 0) throw Object.assign(new Error("cut short"), { code });
    return Math.min(length, most);
  };
  const readSync = (
    fd: number,
    target: NodeJS.ArrayBufferView,
    at: number,
    length: number,
    position: number,
  ) => nodeFs.readSync(fd, target, at, cut(length), position);
  const writeSync = (
    fd: number,
    bytes: NodeJS.ArrayBufferView,
    at: number,
    length: number,
    position: number,
  ) => nodeFs.writeSync(fd, bytes, at, cut(length), position);
  return bunFileSystem({ readSync, writeSync } as unknown as ShortCalls);
}

test("partial writes and reads are continued", () => {
  const bytes = Uint8Array.from({ length: 1000 }, (_, index) => index % 251);
  for (const most of [1, 7, 999, 1000]) {
    const handle = shortened(most).open(path(`short${most}`), "create");
    handle.write(bytes, 100, 900, 50);
    expect(handle.size()).toBe(850);
    const target = new Uint8Array(1000);
    expect(handle.read(target, 10, 990, 50)).toBe(800);
    expect([...target.subarray(10, 810)]).toEqual([...bytes.subarray(100, 900)]);
    handle.close();
  }
});

test("a failure after a partial write is reported, and nothing is written after it", () => {
  const bytes = new Uint8Array(100).fill(1);
  const handle = shortened(10, 3, "ENOSPC").open(path("cut"), "create");
  expect(codeOf(() => handle.write(bytes, 0, 100, 0))).toBe("ENOSPC");
  expect(handle.size()).toBe(30);
  handle.close();
  const stuck = shortened(0).open(path("stuck"), "create");
  // A write that never makes progress fails instead of looping; a read without progress is the end of the
  // file.
  expect(codeOf(() => stuck.write(bytes, 0, 100, 0))).toBe("EIO");
  expect(stuck.read(new Uint8Array(5), 0, 5, 0)).toBe(0);
  stuck.close();
});

test("a full disk is ENOSPC", () => {
  // The device that is always full, where the system has one.
  if (!fs.exists("/dev/full")) return;
  const handle = fs.open("/dev/full", "write");
  expect(codeOf(() => handle.write(Buffer.alloc(10), 0, 10, 0))).toBe("ENOSPC");
  handle.close();
});

test("a lock has one holder at a time, and can be released", () => {
  const lock = fs.lock(path("LOCK"));
  expect(lock).toBeDefined();
  expect(fs.lock(path("LOCK"))).toBeUndefined();
  // A lock takes no space, so a node can report that its disk is full.
  expect(statSync(path("LOCK")).size).toBe(0);
  expect(existsSync(`${path("LOCK")}-journal`)).toBe(false);
  lock!.release();
  const again = fs.lock(path("LOCK"));
  expect(again).toBeDefined();
  again!.release();
});

test("another process respects the lock, and releases it when killed", async () => {
  const script = `
    const { bunFileSystem } = await import(${JSON.stringify(new URL("./bun-fs.ts", import.meta.url).href)});
    const lock = bunFileSystem().lock(process.argv[1]);
    console.log(lock === undefined ? "refused" : "locked");
    if (lock !== undefined) setInterval(() => lock.release, 1000);
  `;
  const start = () => Bun.spawn([process.execPath, "-e", script, path("LOCK")], { stdout: "pipe" });
  const firstLine = async (child: ReturnType<typeof start>): Promise<string> => {
    for await (const chunk of child.stdout) return Buffer.from(chunk).toString().trim();
    return "";
  };
  const holder = start();
  expect(await firstLine(holder)).toBe("locked");
  expect(fs.lock(path("LOCK"))).toBeUndefined();
  expect(await firstLine(start())).toBe("refused");
  // Only Linux names the holder.
  expect(fs.lockHolder(path("LOCK"))).toBe(process.platform === "linux" ? holder.pid : undefined);
  holder.kill("SIGKILL");
  await holder.exited;
  const lock = fs.lock(path("LOCK"));
  expect(lock).toBeDefined();
  lock!.release();
  expect(fs.lockHolder(path("LOCK"))).toBeUndefined();
  expect(fs.lockHolder(path("not there"))).toBeUndefined();
});

test("direct reads work at any position, and go to the disk although the file is in the page cache", () => {
  const TMPFS = 0x0102_1994;
  const isOnDisk = process.platform === "linux" && nodeFs.statfsSync(directory).type !== TMPFS;
  const diskBytes = (): number =>
    Number(/^read_bytes: (\d+)/m.exec(nodeFs.readFileSync("/proc/self/io", "latin1"))![1]);
  const bytes = Uint8Array.from({ length: 3_000_001 }, (_, at) => at % 251);
  nodeFs.writeFileSync(path("direct"), bytes);
  const handle = fs.open(path("direct"), "direct");
  const before = isOnDisk ? diskBytes() : 0;
  for (const [position, length] of [
    [0, 4096],
    [4095, 2],
    [77, 2_500_000],
    [2_999_990, 100],
    [3_000_001, 5],
  ] as const) {
    const target = new Uint8Array(3 + length);
    const found = target.subarray(3, 3 + handle.read(target, 3, length, position));
    expect(Buffer.compare(found, bytes.subarray(position, position + length))).toBe(0);
  }
  handle.close();
  if (isOnDisk) expect(diskBytes() - before).toBeGreaterThan(2_500_000);
});

/** A file system whose direct reads fail with `code`, unless their position is a multiple of 64 KiB. */
function withLargePages(code: string): FileSystem {
  const readSync = (fd: number, target: Uint8Array, offset: number, length: number, position: number) => {
    const flags = /^flags:\s+(\d+)/m.exec(nodeFs.readFileSync(`/proc/self/fdinfo/${fd}`, "latin1"))![1]!;
    const isDirect = (Number.parseInt(flags, 8) & nodeFs.constants.O_DIRECT) !== 0;
    if (isDirect && position % 65_536 !== 0) throw Object.assign(new Error(code), { code });
    return nodeFs.readSync(fd, target, offset, length, position);
  };
  return bunFileSystem({ readSync, writeSync: nodeFs.writeSync } as ShortCalls);
}

function hasDirectReads(): boolean {
  if (process.platform !== "linux") return false;
  const { O_CREAT, O_DIRECT } = nodeFs.constants;
  try {
    nodeFs.closeSync(nodeFs.openSync(path("probe"), O_CREAT | O_DIRECT));
    return true;
  } catch {
    return false;
  } finally {
    rmSync(path("probe"), { force: true });
  }
}

test.if(hasDirectReads())("a direct read that fails with EINVAL is repeated through the page cache", () => {
  const bytes = Uint8Array.from({ length: 100_000 }, (_, at) => at % 251);
  nodeFs.writeFileSync(path("large pages"), bytes);
  const descriptors = (): number => nodeFs.readdirSync("/proc/self/fd").length;
  const read = (code: string): Uint8Array => {
    const handle = withLargePages(code).open(path("large pages"), "direct");
    try {
      const target = new Uint8Array(3 + bytes.length);
      return target.subarray(3, 3 + handle.read(target, 3, bytes.length, 5000));
    } finally {
      handle.close();
    }
  };
  const before = descriptors();
  expect(read("EINVAL")).toEqual(bytes.subarray(5000));
  expect(descriptors()).toBe(before);
  // The page cache would hide a bad sector.
  expect(codeOf(() => read("EIO"))).toBe("EIO");
});
