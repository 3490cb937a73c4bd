import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FileError } from "./env.ts";
import { lockFile, lockHolder } from "./file-lock.ts";
import { lockBytes } from "./system-calls.ts";

const root = mkdtempSync(join(tmpdir(), "flotilla-locks-"));
chmodSync(root, 0o755);
afterAll(() => rmSync(root, { recursive: true, force: true }));
let count = 0;
function newDirectory(): string {
  const directory = join(root, String(++count));
  mkdirSync(directory);
  return directory;
}

const LOCK_TS = JSON.stringify(new URL("./file-lock.ts", import.meta.url).href);

/** What another process gets that tries to lock the file. `first` runs in it before. */
function lockElsewhere(path: string, first = ""): string {
  const script = `
    const { lockFile } = await import(${LOCK_TS});
    ${first}
    try {
      console.log(lockFile(${JSON.stringify(path)}) === undefined ? "held" : "locked");
    } catch (error) {
      console.log(error.code + " " + error.message);
    }
  `;
  const { stdout, stderr } = Bun.spawnSync([process.execPath, "-e", script]);
  return stdout.toString().trim() || stderr.toString();
}

/** Takes the lock as a system without open file description locks does. */
function lockBySqlite(path: string): Database {
  const database = new Database(path, { create: true });
  database.run("PRAGMA locking_mode = EXCLUSIVE");
  database.run("PRAGMA journal_mode = MEMORY");
  database.run("BEGIN EXCLUSIVE");
  return database;
}

test.if(process.platform === "linux")("a lock survives that its own process copies the directory", () => {
  const directory = newDirectory();
  const path = join(directory, "LOCK");
  const lock = lockFile(path)!;
  cpSync(directory, `${directory}-copy`, { recursive: true });
  expect(lockElsewhere(path)).toBe("held");
  expect(lockHolder(path)).toBe(process.pid);
  lock.release();
  expect(lockElsewhere(path)).toBe("locked");
});

test("a lock that SQLite holds is seen, and the other way round", () => {
  const path = join(newDirectory(), "LOCK");
  const database = lockBySqlite(path);
  expect(lockElsewhere(path)).toBe("held");
  database.close();
  const lock = lockFile(path)!;
  expect(() => lockBySqlite(path)).toThrow("database is locked");
  lock.release();
  lockBySqlite(path).close();
});

const ways = [
  ["the system's lock", lockBytes()],
  ["SQLite's lock", undefined],
] as const;

for (const [name, lock] of ways) {
  test(`${name}: a file that this user may not write is refused by its name`, () => {
    const path = join(newDirectory(), "LOCK");
    writeFileSync(path, "");
    chmodSync(path, 0o444);
    // The superuser may write every file.
    const first = process.getuid!() === 0 ? "process.setuid(65534);" : "";
    const script =
      first + (lock === undefined ? "Object.defineProperty(process, 'platform', { value: 'other' });" : "");
    const answer = lockElsewhere(path, script);
    expect(answer).toStartWith(`EACCES cannot lock ${path}: this user may not write the file`);
  });
}

test("a file system without locks is told apart from a lock that is held", () => {
  const path = join(newDirectory(), "LOCK");
  for (const code of ["ENOLCK", "EOPNOTSUPP"]) {
    const attempt = () => lockFile(path, () => code);
    expect(attempt).toThrow(FileError);
    expect(attempt).toThrow(`cannot lock ${path}: its file system does not support locks (${code})`);
  }
  expect(lockFile(path, () => "held")).toBeUndefined();
});

test("a kernel without open file description locks gets SQLite's lock", () => {
  const path = join(newDirectory(), "LOCK");
  const lock = lockFile(path, () => "EINVAL")!;
  expect(lockElsewhere(path)).toBe("held");
  lock.release();
  expect(lockElsewhere(path)).toBe("locked");
});
