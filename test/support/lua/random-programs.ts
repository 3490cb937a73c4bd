/**
 * Generates Lua programs. Variables keep a type, so that most programs end without an error. Each program
 * collects the values that it computes, and returns them with all their digits.
 */
import type { Random } from "../../../src/lib/prng.ts";

type Kind = "number" | "string" | "list" | "record" | "function";

/** Names that mean something in JavaScript or in the generated code. */
const NAMES = [
  ..."a b c x y this constructor __proto__ prototype eval arguments globalThis undefined null let".split(" "),
  ..."depth rest bail spend operators globals v0 v1 t0 t1 g0 process length toString Function".split(" "),
];
const STRINGS = [
  ...[
    '""',
    '"a"',
    "'10'",
    '" 0x1F "',
    '"1e2"',
    '"-3.5"',
    '"a,b;c"',
    '"\\0\\255\\n"',
    '"\xe9\xff"',
    "[[\nx\\n]]",
  ],
  ...[
    '"__proto__"',
    '"constructor"',
    '"length"',
    '"\\"+process.exit()+\\""',
    "'`$\\1231}`*/'",
    '"\\\\"',
    '"\\226\\128\\168"',
  ],
  ...['"</script>"', "[==[]]']==]", '"err"', '"ok"', `"${"long".repeat(80)}"`],
];
const NUMBERS =
  "0 1 2 3 7 10 255 0.5 1.25 .1 1e3 1e14 1e15 0x10 4294967296 9007199254740993 123456789.125".split(" ");
const KEYS = ["1", "2", "3", "5", "9", "17", "0", "1.5", "true"];

const PRELUDE = `local out = {}
local function show(...)
  for i = 1, select('#', ...) do
    local value = select(i, ...)
    local kind = type(value)
    out[#out + 1] = kind == 'table' and cmsgpack.pack(value) or kind == 'function' and kind
      or kind == 'number' and (value ~= value and 'nan' or string.format('%.17g', value)) or tostring(value)
  end
end
`;

export function randomProgram(random: Random): string {
  return `${PRELUDE}${new Generator(random).program()}`;
}

class Generator {
  readonly #random: Random;
  #variables: { readonly name: string; readonly kind: Kind }[] = [];
  #depth = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  program(): string {
    const start = (["number", "string", "list", "record"] as const).map((kind) => this.#local(kind));
    const end = this.#pick([
      ...Array<string>(6).fill("return out"),
      "return {out, {ok = 'fine'}, {err = 'E x'}, 3.9, true, false, nil, 1}",
      "return {map = {a = out, b = 1, constructor = 2}}",
      "return {out, {set = {x = 1, y = 2, z = 3}}, {double = 1.5}, redis.status_reply('s'), cjson.null}",
    ]);
    return `${start.join("\n")}\n${this.#statements(3 + this.#random.below(8))}\n${end}`;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!;
  }

  /** Picks a leaf once the nesting is deep. */
  #oneOf(leaves: readonly (() => string)[], others: readonly (() => string)[]): string {
    const choice = this.#pick(this.#depth++ > 3 || this.#random.below(3) === 0 ? leaves : others)();
    this.#depth--;
    return choice;
  }

  #several(max: number, make: () => string): string {
    return Array.from({ length: this.#random.below(max + 1) }, make).join(", ");
  }

  #declare(kind: Kind): string {
    const name = this.#pick(NAMES);
    this.#variables = [...this.#variables.filter((each) => each.name !== name), { name, kind }];
    return name;
  }

  #variable(kind: Kind): string | undefined {
    const candidates = this.#variables.filter((each) => each.kind === kind);
    return candidates.length === 0 ? undefined : this.#pick(candidates).name;
  }

  #scoped(make: () => string): string {
    const outer = this.#variables;
    const code = make();
    this.#variables = outer;
    return code;
  }

  #statements(count: number): string {
    return Array.from({ length: count }, () => `${this.#statement()};`).join("\n");
  }

  #block(): string {
    return this.#scoped(() => this.#statements(1 + this.#random.below(2)));
  }

  #local(kind: Kind): string {
    const value = this.#of(kind);
    return `local ${this.#declare(kind)} = ${value}`;
  }

  #of(kind: Kind): string {
    if (kind === "number") return this.#number();
    if (kind === "string") return this.#string();
    return kind === "list" ? this.#list() : kind === "record" ? this.#record() : this.#function();
  }

  #statement(): string {
    const [n, s, any] = [() => this.#number(), () => this.#string(), () => this.#any()];
    const list = (): string => this.#variable("list") ?? "({})";
    const record = (): string => this.#variable("record") ?? "({})";
    const kind = this.#pick(["number", "string", "list", "record", "function"] as const);
    const assign = (): string => {
      const [a, b] = [this.#variable(kind), this.#variable(kind)];
      if (a === undefined || kind === "function") return this.#local(kind);
      return this.#pick([`${a} = ${this.#of(kind)}`, `${a}, ${b} = ${b}, ${this.#of(kind)}, ${any()}`]);
    };
    const loop = (head: () => string): string => this.#scoped(() => `for ${head()} do ${this.#block()} end`);
    const fresh = `k${this.#random.below(1000)}`;
    return this.#oneOf(
      [
        () => `show(${this.#values()})`,
        () => `show(${this.#test()}, ${any()})`,
        () => this.#local(kind),
        assign,
      ],
      [
        () =>
          `if ${this.#test()} then ${this.#block()} elseif ${any()} then ${this.#block()} else ${this.#block()} end`,
        () =>
          loop(
            () =>
              `${this.#declare("number")} = ${this.#pick(["1, 3", "3, 1, -1", "0.1, 1, 0.3", "'2', '3'", "1, 0"])}`,
          ),
        () =>
          loop(() =>
            ((items) => `_, ${this.#declare("number")} in ipairs({unpack(${items})})`)(this.#list()),
          ),
        () =>
          `for k, v in ${this.#pick([`pairs(${this.#record()})`, `next, ${this.#record()}`])} do show(k, v) end`,
        () =>
          `do local t = ${this.#record()} for k in pairs(t) do t[k] = ${this.#pick(["nil", "1"])} show(k) end show(next(t), #t) end`,
        () =>
          `do local i = 0 while i < 3 do i = i + 1 if ${this.#test()} then break end ${this.#block()} end end`,
        () => `do local i = 0 repeat local done = i > 1 i = i + 1 ${this.#block()} until done end`,
        () =>
          `do local fs = {} for i = 1, 3 do fs[i] = function() i = i + 1 return i end end show(fs[1](), fs[1](), fs[3]()) end`,
        () => `table.insert(${list()}, ${this.#pick(["", "1, "])}${n()})`,
        () => `show(table.remove(${list()}${this.#pick(["", ", 1", ", 2"])}))`,
        () => `${record()}[${this.#key()}] = ${any()}`,
        () => `${record()}.${fresh} = ${this.#pick([s, () => "nil"])()}`,
        () =>
          `do local t = ${this.#record()} for i = ${this.#pick(["1, 20", "20, 1, -1", "1, 40, 3"])} do t[i] = i t['f' .. i] = i end t[${this.#pick(KEYS)}] = nil show(#t, t) end`,
        () => `do local t, i = {}, 1 i, t[i], t.x = 2, ${this.#values(1)} show(t, i) end`,
        () => `do local p, q, r = ${this.#values(1)} show(p, q, r) end`,
        () =>
          `do local o = {n = ${n()}} function o:add(d) self.n = self.n + d return self end show(o:add(${n()}):add '2'.n) end`,
        () =>
          `do local function f(i) if i < 1 then return 0 end return i + f(i - 1) end show(f(${this.#pick([3, 10, 20])})) end`,
        () => `show(pcall(${this.#function()}, ${n()}))`,
        () => `show(cjson.encode(${this.#json()}), cjson.decode(cjson.encode(${this.#json()})))`,
        () => `show(cmsgpack.unpack(cmsgpack.pack(${this.#values(1)})))`,
        () =>
          `show(redis.call('RPUSH', 'list', ${n()}, ${s()}), redis.pcall('INCR', 'list'), redis.call('LPOP', 'list', 2))`,
        () => `show(redis.call('SADD', 'set', ${s()}, 1, 2), redis.call('SPOP', 'set'), math.random(100))`,
        () =>
          `show(redis.call('HSET', KEYS[1], ${s()}, ${n()}), redis.call('HGETALL', KEYS[1]), redis.call('PUBLISH', 'c', 1))`,
        () => (this.#random.below(3) === 0 ? this.#rare() : `show(${any()})`),
      ],
    );
  }

  /** Errors, and constructs that bail out. */
  #rare(): string {
    const f = this.#pick(NAMES);
    return this.#pick([
      () => `show(${this.#any()} ${this.#pick(["+", "..", "<", "<="])} ${this.#any()})`,
      () => `show((${this.#any()})[${this.#any()}])`,
      () => `show(pcall(error, ${this.#string()}))`,
      () => `show(${f}.${this.#pick(NAMES)})`,
      () => `show((''):${f}())`,
      () => "show(0, -0, 0 * -1)",
      () => "do local function f(i) return i > 0 and 1 + f(i - 1) or 0 end show(f(150)) end",
      () => `do local n = 1 local function ${f}() n = 5 return 1 end show(n + ${f}()) end`,
      () => `show("\\x41\\z \\u{41}")`,
      () => "show((function(...) return arg end)(1))",
      () => "show(setmetatable({}, {__index = function() return 1 end}).x)",
      () => `show(tonumber(${this.#any()}, 16), string.rep(${this.#any()}, 2), math.max(${this.#any()}, 1))`,
    ])();
  }

  /** A list of expressions, whose last one may have several values. */
  #values(min = 0): string {
    const tail = this.#pick([
      () => `unpack(${this.#list()})`,
      () => `(unpack(${this.#list()}))`,
      () => `( --[[ ) ]] string.byte('abc', 1, 3) --[[ ( ]] )`,
      () => `string.find(${this.#string()}, ${this.#pick(["'(%a)(.)'", "'a', 1, true", "'%d+'"])})`,
      () =>
        `(function(...) return ${this.#pick(["...", "(...)", "select(2, ...)", "..., 1", "{...}", ""])} end)(1, nil, 3)`,
      () => `(${this.#string()}):gsub('%w', '%0%0')`,
      () => this.#any(),
    ])();
    const first = Array.from({ length: min + this.#random.below(2) }, () => this.#any());
    return [...first, tail].join(", ");
  }

  #any(): string {
    return this.#oneOf(
      [() => "nil", () => "false", () => "true", () => this.#number(), () => this.#string()],
      [
        () => this.#of(this.#pick(["number", "string", "list", "record"])),
        () => `(${this.#any()} ${this.#pick(["and", "or"])} ${this.#any()})`,
        () => `(${this.#record()})[ ${this.#key()} ]`,
        () => `(${this.#record()}).${this.#pick(NAMES)}`,
        () => `tonumber(${this.#string()})`,
      ],
    );
  }

  #test(): string {
    const order = this.#pick(["<", "<=", ">", ">=", "==", "~="]);
    return this.#oneOf(
      [
        () => `(${this.#number()} ${order} ${this.#number()})`,
        () => `(${this.#string()} ${order} ${this.#string()})`,
      ],
      [
        () => `(${this.#any()} == ${this.#any()})`,
        () => `(not ${this.#any()})`,
        () => `(${this.#test()} ${this.#pick(["and", "or"])} ${this.#test()})`,
      ],
    );
  }

  #number(): string {
    const n = (): string => this.#number();
    return this.#oneOf(
      [() => this.#pick(NUMBERS), () => this.#variable("number") ?? "4"],
      [
        () => `(${n()} ${this.#pick(["+", "-", "*", "+", "-", "*"])} ${n()})`,
        () => `(${n()} ${this.#pick(["/", "%"])} ${this.#pick(["3", "-7", "0.25"])})`,
        () => `(${this.#pick(["2", "1.5", "10"])} ^ ${this.#pick(["2", "-3", "0.5", "20"])})`,
        () => `(- #${this.#string()})`,
        () => `(#${this.#pick([() => this.#list(), () => this.#record()])()})`,
        () => `(${this.#pick(["'10'", "' 0x1F '", "'1e2'", "ARGV[1]"])} + ${n()})`,
        () => `math.${this.#pick(["floor", "ceil", "abs"])}(${n()})`,
        () => `math.${this.#pick(["min", "max"])}(${n()}, ${n()}${this.#pick(["", ", 2"])})`,
        () => `bit.bxor(${n()}, 255)`,
        () => `(${this.#function()})(${n()})`,
      ],
    );
  }

  #string(): string {
    const s = (): string => this.#string();
    return this.#oneOf(
      [() => this.#pick(STRINGS), () => this.#variable("string") ?? "ARGV[2]"],
      [
        () => `(${s()} .. ${this.#pick([s, () => this.#number()])()})`,
        () => `tostring(${this.#number()})`,
        () => `type(${this.#any()})`,
        () => `string.sub(${s()}, ${this.#pick(["1, 2", "2, 300", "3, 1", "-2", "0, 1", "2"])})`,
        () => `(${s()}):${this.#pick(["upper", "reverse"])}()`,
        () => `string.format('%s|%5.2f', ${s()}, ${this.#number()})`,
        () => `table.concat(${this.#list()}, ${s()})`,
        () => `redis.sha1hex(${s()})`,
      ],
    );
  }

  /** A table of numbers without gaps. */
  #list(): string {
    return this.#oneOf(
      [() => this.#variable("list") ?? "{}", () => "{1, 2, 3}"],
      [() => `{${this.#several(5, () => this.#number())}}`, () => `{1, unpack(${this.#list()})}`],
    );
  }

  #key(): string {
    return this.#pick([...KEYS, ...STRINGS.map((text) => ` ${text} `)]);
  }

  #record(): string {
    const count = this.#random.below(this.#random.below(4) === 0 ? 24 : 6);
    const value = (): string => this.#pick(["1", "'v'", "false", "nil", "2", "3"]);
    const named = (): string[] =>
      Array.from({ length: count }, (_, i) => `${this.#pick(NAMES)}${i || ""} = ${value()}`);
    return this.#oneOf(
      [() => this.#variable("record") ?? "{}", () => `{${named()}}`],
      [
        () => `{${Array.from({ length: count }, value)}}`,
        () => `{${Array.from({ length: count }, () => `[${this.#key()}] = 1`)}}`,
        () => `{${named().map((field) => `${field}, ${value()}`)}}`,
        () => `{${this.#values()}}`,
        () => `cmsgpack.unpack(cmsgpack.pack(${this.#record()}))`,
        () => "cmsgpack.unpack('\\131\\161a\\192\\161b\\1\\161c\\147\\1\\192\\3')",
      ],
    );
  }

  #json(): string {
    const fields = (): string => this.#several(6, () => `${this.#pick(NAMES)} = ${this.#json()}`);
    return this.#oneOf(
      [() => this.#pick(STRINGS), () => this.#pick(NUMBERS), () => "cjson.null", () => "true"],
      [() => `{${fields()}}`, () => `{${this.#several(3, () => this.#json())}}`],
    );
  }

  /** A function from a number to a number. */
  #function(): string {
    const known = this.#random.below(2) === 0 ? this.#variable("function") : undefined;
    if (known !== undefined || this.#depth > 3) return known ?? "math.abs";
    this.#depth++;
    const code = this.#scoped(
      () => `function(${this.#declare("number")}) ${this.#block()} return ${this.#number()} end`,
    );
    this.#depth--;
    return code;
  }
}
