/** Turns a family of cases into rows that speak Redis' protocol. */
import { RespReplyReader } from "../../protocol/resp/resp-reply.ts";
import { eventually } from "../../test/support/eventually.ts";
import type { Servers } from "../harness/servers.ts";
import { LoadSocket } from "../load/load-socket.ts";
import { pipelineOf, type RawCommand } from "../load/redis-load.ts";
import { ReplyCounter } from "../load/reply-counter.ts";
import { type Group, type Load, type Row, rowName } from "./group.ts";
import { type Case, casesOf, linesOf, PIPELINE_MAX, type Request, templateOf } from "./notation.ts";
import { essenceOf, isNothing, type Reply } from "./replies.ts";

/** Cases on the same kind of data, in the notation of `notation.ts`. */
export interface Family {
  readonly name: string;
  /** Default: the data has no size. */
  readonly sizes?: readonly Size[];
  /**
   * The commands that create the data, one per line. Each is sent for every key if it names `<a>` or `<b>`,
   * and for all elements if it names one.
   */
  readonly fill?: string;
  /** The cases wait until expiry has left this many keys. */
  readonly keysLeft?: number;
  /** Further placeholders. `<dump>` is always the payload of the first `<a>`. */
  readonly constants?: (size: number) => Request["constants"];
  /** For commands that Redis lacks: the case on our own node that the others are compared with. */
  readonly beside?: string;
  readonly pipelined?: string;
  readonly single?: string;
}

export type Size = readonly [size: number, keys?: number, pipeline?: number];
type Data = Omit<Request, "number">;

/**
 * Above all sizes, so that a request's number can be the id of a new stream entry. A multiple of
 * `PIPELINE_MAX`.
 */
const FIRST_NUMBER = 32_000_000;
const FILL_ELEMENTS = 1000;
const FILL_BYTES = 4_000_000;
const SHOWN_CHARACTERS = 60;

export function groupsOf(family: Family): Group[] {
  return (family.sizes ?? [[1]]).map(([size, keys = 1, pipeline = PIPELINE_MAX]) => {
    const named = (lines: string | undefined, requests: number) =>
      casesOf(lines).map((each) => {
        const what = rowName(family.name, family.sizes && size, each.text, requests === 1);
        return { what, each, requests };
      });
    const cases = [...named(family.pipelined, pipeline), ...named(family.single, 1)];
    return {
      names: cases.map(({ what }) => what),
      async open({ nodes, redis }, names, stack) {
        const { beside } = family;
        const data = { size, keys, constants: { ...family.constants?.(size) } };
        const sessions: Record<string, Session> = {};
        for (const [name, servers] of Object.entries({ ...nodes, ...(beside === undefined && { redis }) }))
          sessions[name] = new Session(servers, stack.use(await LoadSocket.connect(servers.ports[0]!)), data);
        await Promise.all(Object.values(sessions).map((session) => session.fill(family)));
        const reference = sessions.redis ?? sessions.ours!;
        if (`${family.pipelined}${family.single}`.includes("<dump>"))
          data.constants.dump = Buffer.from(`${await reference.ask([["DUMP", "a:0"]])}`, "latin1");
        return cases
          .filter(({ what }) => names.includes(what))
          .map(({ what, each, requests }): Row => {
            const loads = Object.keys(nodes).map((name) => [name, sessions[name]!.load(each, requests)]);
            return {
              what,
              beside: beside && `${beside}${requests === 1 ? ", single" : ""}`,
              loads: Object.fromEntries(loads),
              peer: reference.load(casesOf(beside)[0] ?? each, requests),
              compare: () => compare(sessions, each, requests),
              confirm: () => confirm(sessions, each, requests),
            };
          });
      },
    };
  });
}

async function compare(sessions: Record<string, Session>, each: Case, requests: number): Promise<void> {
  const texts = await Promise.all(
    Object.values(sessions).map(async (session) =>
      (await session.replies(each, requests)).map((reply) => essenceOf(each.text, reply)).join(),
    ),
  );
  const other = texts.find((text) => text !== texts[0]);
  if (other === undefined) return;
  let at = 0;
  while (other[at] === texts[0]![at]) at++;
  const start = Math.max(0, at - SHOWN_CHARACTERS / 2);
  const shown = Object.keys(sessions).map(
    (name, i) => `${name} ${texts[i]!.substr(start, SHOWN_CHARACTERS)}`,
  );
  throw new Error(`the replies differ: ${shown.join("; ")}`);
}

async function confirm(sessions: Record<string, Session>, each: Case, requests: number): Promise<void> {
  if (each.mayFindNothing) return;
  for (const [name, session] of Object.entries(sessions))
    if (isNothing(await session.replies(each, requests))) throw new Error(`${name} has found nothing to do`);
}

/** A connection to one server, and the numbering of its requests. */
class Session {
  readonly #servers: Servers;
  readonly #socket: LoadSocket;
  readonly #data: Data;
  #number = FIRST_NUMBER;

  constructor(servers: Servers, socket: LoadSocket, data: Data) {
    this.#servers = servers;
    this.#socket = socket;
    this.#data = data;
  }

  async fill({ fill = "", keysLeft }: Family): Promise<void> {
    const { size, keys } = this.#data;
    await this.ask([["FLUSHALL"]]);
    for (const line of linesOf(fill)) {
      const template = templateOf(line);
      const step = line.includes("size+[") ? FILL_ELEMENTS : /^[^[]*<[im]>/.test(line) ? 1 : size;
      const commands: RawCommand[] = [];
      for (let number = 0; number < (/<[ab]>/.test(line) ? keys : 1); number++)
        for (let first = 0; first < size; first += step)
          commands.push(
            template({ ...this.#data, number, part: { first, count: Math.min(step, size - first) } }),
          );
      const batch = Math.ceil(Math.min(FILL_ELEMENTS, FILL_BYTES / pipelineOf([commands[0]!]).bytes.length));
      while (commands.length > 0) await this.ask(commands.splice(0, batch));
    }
    if (keysLeft !== undefined)
      await eventually("the keys have expired", async () => (await this.ask([["DBSIZE"]]))[0] === keysLeft);
  }

  load(each: Case, requests: number): Load {
    return {
      process: this.#servers.processes[0]!,
      requests,
      next: () =>
        this.#batch(each, requests).map(({ isTimed, commands }) => ({
          isTimed,
          send: () => this.#send(commands),
        })),
    };
  }

  /** Sends a batch, and returns the replies to its timed commands. */
  async replies(each: Case, requests: number): Promise<Reply[]> {
    let timed: Reply[] = [];
    for (const { isTimed, commands } of this.#batch(each, requests)) {
      if (isTimed) timed = await this.ask(commands);
      else await this.#send(commands);
    }
    return timed;
  }

  /** Rejects if a command fails. */
  async ask(commands: readonly RawCommand[]): Promise<Reply[]> {
    const reader = new RespReplyReader((bytes) => Buffer.from(bytes).toString("latin1"));
    const replies: Reply[] = [];
    await this.#socket.ask(
      pipelineOf(commands).bytes,
      (chunk) => replies.push(...reader.read(Buffer.from(chunk))) === commands.length,
    );
    const error = replies.flat().find((reply) => reply instanceof Error);
    if (error !== undefined) throw error;
    return replies;
  }

  /** Like `ask`, but faster, because it does not decode the replies. */
  async #send(commands: readonly RawCommand[]): Promise<void> {
    const replies = new ReplyCounter(commands.length);
    await this.#socket.ask(pipelineOf(commands).bytes, replies.read);
    if (replies.errors > 0) throw new Error(replies.problem);
  }

  #batch({ phases }: Case, length: number): { isTimed: boolean; commands: RawCommand[] }[] {
    const requests = Array.from({ length }, () => ({ ...this.#data, number: this.#number++ }));
    return phases.map(({ isTimed, commands }) => ({
      isTimed,
      commands: requests.flatMap((request) => commands.map((template) => template(request))),
    }));
  }
}
