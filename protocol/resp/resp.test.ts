import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { concatBytes, fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { cpuMsOf } from "../../test/support/cpu-time.ts";
import { ByteWriter } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import { FIXED_LIMITS } from "../step-limits.ts";
import { type RespCommand, RespReader, RespWriter } from "./resp.ts";
import type { RespLimits } from "./resp-limits.ts";
import { SkippedCommand } from "./skipped-command.ts";

function all(reader: RespReader): RespCommand[] {
  const commands: RespCommand[] = [];
  for (let next = reader.next(); next !== undefined; next = reader.next())
    commands.push(next instanceof SkippedCommand ? [utf8(next.error)] : next);
  return commands;
}

function read(text: string, limits?: RespLimits): string[][] {
  const reader = new RespReader(limits && (() => limits));
  reader.push(Buffer.from(text, "latin1"));
  return all(reader).map((command) => command.map((part) => Buffer.from(part).toString("latin1")));
}

function refusal(text: string, limits?: RespLimits): string {
  try {
    read(text, limits);
  } catch (error) {
    if (error instanceof ProtocolError) return error.message;
    throw error;
  }
  return "nothing was thrown";
}

const multibulk = (parts: readonly Uint8Array[]): Uint8Array =>
  concatBytes([
    utf8(`*${parts.length}\r\n`),
    ...parts.flatMap((part) => [utf8(`$${part.length}\r\n`), part, utf8("\r\n")]),
  ]);

describe("RespReader", () => {
  test("reads commands as they were sent, however the stream is split", () => {
    fc.assert(
      fc.property(
        fc.array(fc.array(fc.uint8Array({ maxLength: 100 }), { minLength: 1, maxLength: 6 }), {
          maxLength: 12,
        }),
        fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1 }),
        (commands, sizes) => {
          const stream = concatBytes(commands.map(multibulk));
          const reader = new RespReader();
          const arrived: RespCommand[] = [];
          for (let at = 0, i = 0; at < stream.length; i++) {
            const size = sizes[i % sizes.length]!;
            reader.push(stream.slice(at, at + size));
            at += size;
            arrived.push(...all(reader));
          }
          expect(arrived.map((command) => command.map((part) => part.slice()))).toEqual(commands);
          expect(reader.bufferedBytes).toBe(0);
        },
      ),
    );
  });

  test("reads inline commands between arrays, empty lines and empty arrays", () => {
    expect(read("PING\r\nSET  k\t v \n\r\n\n*0\r\n*-1\r\n*1\r\n$4\r\nPING\r\nGET k\n")).toEqual([
      ["PING"],
      ["SET", "k", "v"],
      ["PING"],
      ["GET", "k"],
    ]);
  });

  test("reads quotes in inline commands", () => {
    const escapes = String.raw`E "\n\r\t\b\a\x41\xfF\xg1\q\"\\" '\'\n' ""`;
    expect(read(`SET "a b" 'c d'\n`)).toEqual([["SET", "a b", "c d"]]);
    expect(read(`${escapes}\n`)).toEqual([["E", '\n\r\t\b\x07A\xffxg1q"\\', "'\\n", ""]]);
    expect(read(`a"b c"\r\n`)).toEqual([["ab c"]]);
    for (const line of [`"open`, `'open`, `"a"b`, `'a'b`, `"a\\`, `x "`]) {
      expect(refusal(`${line}\r\n`)).toBe("Protocol error: unbalanced quotes in request");
    }
  });

  test("has the errors of Redis", () => {
    const cases: [string, string][] = [
      ["*abc\r\n", "invalid multibulk length"],
      ["*\r\n", "invalid multibulk length"],
      ["*01\r\n", "invalid multibulk length"],
      ["*+1\r\n", "invalid multibulk length"],
      ["*1 \r\n", "invalid multibulk length"],
      ["*-0\r\n", "invalid multibulk length"],
      ["*99999999999999999999\r\n", "invalid multibulk length"],
      ["*2147483648\r\n", "invalid multibulk length"],
      ["*1\r\n+OK\r\n", "expected '$', got '+'"],
      ["*1\r\nx\r\n", "expected '$', got 'x'"],
      ["*1\r\n$-1\r\n", "invalid bulk length"],
      ["*1\r\n$x\r\n", "invalid bulk length"],
      ["*1\r\n$536870913\r\n", "invalid bulk length"],
      ["x".repeat(65_537), "too big inline request"],
      [`*${"1".repeat(65_537)}`, "too big mbulk count string"],
      [`*1\r\n$${"1".repeat(65_537)}`, "too big bulk count string"],
    ];
    for (const [text, message] of cases) expect(refusal(text)).toBe(`Protocol error: ${message}`);
  });

  test("does not check the bytes after a CR or a bulk string, like Redis", () => {
    expect(read("*1\rX$4\rXPINGxy*1\r\n$2\r\nhi\r\n")).toEqual([["PING"], ["hi"]]);
  });

  test("waits for the LF of a line with a length", () => {
    const reader = new RespReader();
    reader.push(utf8("*1\r"));
    expect(reader.next()).toBeUndefined();
    reader.push(utf8("\n$4\r\nPIN"));
    expect(reader.next()).toBeUndefined();
    reader.push(utf8("G\r"));
    expect(reader.next()).toBeUndefined();
    reader.push(utf8("\n"));
    expect(all(reader).map((command) => command.map(fromUtf8))).toEqual([["PING"]]);
  });

  test("returns the commands before a malformed one", () => {
    const reader = new RespReader();
    reader.push(utf8("PING\r\n*x\r\n"));
    expect(reader.next()).toHaveLength(1);
    expect(() => reader.next()).toThrow(ProtocolError);
  });

  test("skips the commands beyond its limits without buffering them, however the stream is split", () => {
    const limits = { ...FIXED_LIMITS, argumentsMax: 5, bulkBytesMax: 40, commandBytesMax: 100 };
    const resultOf = (parts: readonly Uint8Array[]): Uint8Array[] => {
      const longest = Math.max(...parts.map(({ length }) => length));
      const bytes = multibulk(parts).length;
      if (longest > 40) return [utf8(`ERR an argument has ${longest} bytes, at most 40 are allowed`)];
      if (parts.length > 5)
        return [utf8(`ERR the command has ${parts.length} arguments, at most 5 are allowed`)];
      // The last line end does not count toward the limit.
      return bytes > 102 ? [utf8(`ERR the command has ${bytes} bytes, at most 100 are allowed`)] : [...parts];
    };
    const argument = fc.oneof(
      { weight: 9, arbitrary: fc.uint8Array({ maxLength: 41, size: "max" }) },
      fc.constant(utf8("*1\r\n$4\r\nPING\r\n".repeat(50))),
    );
    const commands = fc.array(fc.array(argument, { minLength: 1, maxLength: 6 }));
    fc.assert(
      fc.property(commands, fc.integer({ min: 1, max: 300 }), (sent, chunkBytes) => {
        const stream = concatBytes(sent.map(multibulk));
        const reader = new RespReader(() => limits);
        const received: RespCommand[] = [];
        for (let at = 0; at < stream.length; at += chunkBytes) {
          reader.push(stream.slice(at, at + chunkBytes));
          received.push(...all(reader));
          expect(reader.bufferedBytes).toBeLessThan(110);
        }
        expect(received).toEqual(sent.map(resultOf));
      }),
    );
  });

  test("does not overwrite returned commands when more bytes arrive", () => {
    const reader = new RespReader();
    const stream = concatBytes(
      Array.from({ length: 50 }, (_, i) =>
        multibulk([utf8("SET"), utf8(`key${i}`), new Uint8Array(100).fill(i)]),
      ),
    );
    const commands: RespCommand[] = [];
    for (let at = 0; at < stream.length; at += 37) {
      reader.push(stream.slice(at, at + 37));
      commands.push(...all(reader));
    }
    expect(commands).toHaveLength(50);
    commands.forEach((command, i) => {
      expect(fromUtf8(command[1]!)).toBe(`key${i}`);
      expect(command[2]).toEqual(new Uint8Array(100).fill(i));
    });
  });

  test("reads a large value in small pieces in linear time", () => {
    const value = new Uint8Array(1024 * 1024).fill(0x2a);
    const stream = multibulk([utf8("SET"), utf8("k"), value]);
    const reader = new RespReader();
    const cpuMs = cpuMsOf(() => {
      for (let at = 0; at < stream.length - 1; at++) {
        reader.push(stream.subarray(at, at + 1));
        if (reader.next() !== undefined) throw new Error("too early");
      }
      reader.push(stream.subarray(stream.length - 1));
      expect(all(reader)[0]?.[2]).toEqual(value);
    });
    // This takes about 0.2 s. Copying or searching everything at each byte would take minutes.
    expect(cpuMs).toBeLessThan(10_000);
  });
});

describe("peekGet", () => {
  const peeked = (text: string): string | undefined => {
    const reader = new RespReader();
    reader.push(Buffer.from(text, "latin1"));
    const found = reader.peekGet();
    return found && `${fromUtf8(found.name)} ${fromUtf8(found.key)}`;
  };

  test("finds a GET as clients write it, and nothing else", () => {
    const long = "k".repeat(65);
    expect(peeked("*2\r\n$3\r\nGET\r\n$1\r\na\r\n")).toBe("GET a");
    expect(peeked("*2\r\n$3\r\nget\r\n$11\r\nuser:\r\n:123\r\n*1")).toBe("get user:\r\n:123");
    expect(peeked(`*2\r\n$3\r\nGET\r\n$64\r\n${long.slice(1)}\r\n`)).toBe(`GET ${long.slice(1)}`);
    for (const text of [
      "",
      "GET a\r\n",
      "*2\r\n$3\r\nSET\r\n$1\r\na\r\n",
      "*2\r\n$3\r\nGet\r\n$1\r\na\r\n",
      "*2\r\n$3\r\nGEX\r\n$1\r\na\r\n",
      "*3\r\n$3\r\nGET\r\n$1\r\na\r\n$1\r\nb\r\n",
      "*2\r\n$3\r\nGET\r\n$0\r\n\r\n",
      "*2\r\n$3\r\nGET\r\n$01\r\na\r\n",
      "*2\r\n$3\r\nGET\r\n$-1\r\n",
      "*2\r\n$3\r\nGET\r\n$x\r\na\r\n",
      "*2\r\n$3\r\nGET\r\n$1\r\na\r",
      "*2\r\n$3\r\nGET\r\n$1\r\n",
      "*2\r\n$3\r\nGET\r\n$1",
      `*2\r\n$3\r\nGET\r\n$65\r\n${long}\r\n`,
    ])
      expect([text, peeked(text)]).toEqual([text, undefined]);
  });

  test("finds the commands that `next` returns, however the stream is split", () => {
    const name = fc.constantFrom("GET", "get", "gEt", "SET", "DEL");
    const command = fc.tuple(name, fc.uint8Array({ maxLength: 70 })).map(([it, key]) => [utf8(it), key]);
    let skipped = 0;
    fc.assert(
      fc.property(
        fc.array(command, { maxLength: 12 }),
        fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1 }),
        (commands, sizes) => {
          const stream = concatBytes(commands.map(multibulk));
          const reader = new RespReader();
          const arrived: string[][] = [];
          for (let at = 0, i = 0; at < stream.length; i++) {
            const size = sizes[i % sizes.length]!;
            reader.push(stream.slice(at, at + size));
            at += size;
            for (;;) {
              const found = reader.peekGet();
              const key = found?.key.slice();
              if (found !== undefined && i % 2 === 0) {
                skipped++;
                reader.skip(found);
                arrived.push(["get", Buffer.from(key!).toString("latin1")]);
                continue;
              }
              const next = reader.next() as RespCommand | undefined;
              if (key !== undefined) expect(next?.[1]).toEqual(key);
              if (next === undefined) break;
              arrived.push([fromUtf8(next[0]!).toLowerCase(), Buffer.from(next[1]!).toString("latin1")]);
            }
          }
          const sent = commands.map(([it, key]) => [
            fromUtf8(it!).toLowerCase(),
            Buffer.from(key!).toString("latin1"),
          ]);
          expect(arrived).toEqual(sent);
          expect(reader.bufferedBytes).toBe(0);
        },
      ),
    );
    expect(skipped).toBeGreaterThan(0);
  });
});

describe("RespWriter", () => {
  function written(version: 2 | 3, build: (writer: RespWriter) => void): string {
    const out = new ByteWriter();
    const writer = new RespWriter(out);
    writer.protocolVersion = version;
    build(writer);
    return fromUtf8(out.view());
  }

  test("writes each type in both versions", () => {
    const cases: [(writer: RespWriter) => void, string, string][] = [
      [(w) => w.simple("OK"), "+OK\r\n", "+OK\r\n"],
      [(w) => w.error("ERR two\r\nlines"), "-ERR two  lines\r\n", "-ERR two  lines\r\n"],
      [(w) => w.simple("grün"), "+grün\r\n", "+grün\r\n"],
      [(w) => w.integer(-5), ":-5\r\n", ":-5\r\n"],
      [(w) => w.integer(2n ** 63n - 1n), ":9223372036854775807\r\n", ":9223372036854775807\r\n"],
      [(w) => w.bulk(utf8("ab")), "$2\r\nab\r\n", "$2\r\nab\r\n"],
      [(w) => w.bulk(new Uint8Array(0)), "$0\r\n\r\n", "$0\r\n\r\n"],
      [(w) => w.text("ü"), "$2\r\nü\r\n", "$2\r\nü\r\n"],
      [(w) => w.nullBulk(), "$-1\r\n", "_\r\n"],
      [(w) => w.arrayHeader(3), "*3\r\n", "*3\r\n"],
      [(w) => w.mapHeader(7), "*14\r\n", "%7\r\n"],
      [(w) => w.setHeader(7), "*7\r\n", "~7\r\n"],
      [(w) => w.boolean(true), ":1\r\n", "#t\r\n"],
      [(w) => w.boolean(false), ":0\r\n", "#f\r\n"],
      [(w) => w.double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n"],
      [(w) => w.double(Number.NEGATIVE_INFINITY), "$4\r\n-inf\r\n", ",-inf\r\n"],
      [(w) => w.verbatim("a\r\nb"), "$4\r\na\r\nb\r\n", "=8\r\ntxt:a\r\nb\r\n"],
    ];
    for (const [build, two, three] of cases) {
      expect(written(2, build)).toBe(two);
      expect(written(3, build)).toBe(three);
    }
  });
});
