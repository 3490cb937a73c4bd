/** Flotilla and PostgreSQL behind one interface. Both sync their writes, and get one client. */
import { SQL } from "bun";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { temporaryDirectory } from "../harness/cleanup.ts";
import { runProgram, startPrograms } from "../harness/programs.ts";
import { redisClient, type Servers } from "../harness/servers.ts";
import type { Query, Table } from "./cases.ts";
import type { Document } from "./data.ts";

export interface Found {
  readonly total: number;
  readonly keys: readonly number[];
}

/** The functions that it returns are timed, and the preparation of their arguments is not. */
export interface Store {
  create(table: Table): Promise<unknown>;
  writer(table: Table, first: number, documents: readonly Document[]): () => Promise<unknown>;
  searcher(table: Table, query: Query, round: number): () => Promise<Found>;
}

export function flotillaStore(servers: Servers): Store & Disposable {
  const client = redisClient(servers.ports[0]!);
  const send = (name: string, args: readonly unknown[]) => client.send(name, args as string[]);
  const bytesOf = (value: unknown): unknown =>
    value instanceof Float32Array ? new Uint8Array(value.buffer) : `${value}`;
  return {
    create: ({ name, schema }) => send("FT.CREATE", `${name} PREFIX 1 ${name}: SCHEMA ${schema}`.split(" ")),
    writer({ name }, first, documents) {
      const hashes = documents.map((each, at) => [
        `${name}:${first + at}`,
        ...Object.entries(each).flat().map(bytesOf),
      ]);
      return () => Promise.all(hashes.map((args) => send("HSET", args)));
    },
    searcher({ name }, query, round) {
      const args = [name, ...query.search(round), "RETURN", "1", "price", "DIALECT", "2"];
      return async () => {
        const { total_results: total, results } = await send("FT.SEARCH", args);
        return { total, keys: results.map(({ id }: { id: string }) => Number(id.split(":")[1])) };
      };
    },
    [Symbol.dispose]: () => client.close(),
  };
}

/** Like Flotilla, PostgreSQL then keeps the data in memory, and gives a query one thread. */
const SETTINGS = [
  "shared_buffers=1GB",
  "max_wal_size=4GB",
  "max_parallel_workers_per_gather=0",
  "jit=off",
  "random_page_cost=1.1",
];

export async function startPostgres(): Promise<
  Store & AsyncDisposable & { run(sql: string): Promise<unknown> }
> {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(temporaryDirectory());
  // PostgreSQL refuses to run as root, so it then gets a user namespace.
  const asUser = process.getuid?.() === 0 ? ["unshare", "--map-user=65534"] : [];
  await runProgram([...asUser, "initdb", "-D", `${path}/data`, "-U", "postgres", "-A", "trust", "--no-sync"]);
  const ports = freePorts(1);
  const settings = [...SETTINGS, `port=${ports[0]}`, "unix_socket_directories="].flatMap((each) => [
    "-c",
    each,
  ]);
  const { processes } = stack.use(
    await startPrograms(ports, () => [[...asUser, "postgres", "-D", `${path}/data`, ...settings]], path),
  );
  // Unlike SIGKILL, this also ends the server's other processes, and frees their shared memory.
  stack.defer(
    async () =>
      void (await runProgram([...asUser, "pg_ctl", "stop", "-D", `${path}/data`, "-m", "immediate"])),
  );
  const sql = new SQL(`postgres://postgres@127.0.0.1:${processes[0]!.port}/postgres`, { max: 1 });
  stack.defer(() => sql.close());
  const run = (text: string): Promise<unknown> => sql.unsafe(text).simple().execute();
  await eventually("PostgreSQL has started", () => run("select 1"));
  const literal = (value: unknown): string => (value instanceof Float32Array ? `'[${value}]'` : `'${value}'`);
  const resources = stack.move();
  return {
    run,
    create: ({ definition }) => run(definition),
    writer({ name }, first, documents) {
      const rows = documents.map((each, at) => `(${first + at},${Object.values(each).map(literal)})`);
      const statement = `insert into ${name} values ${rows}`;
      return () => run(statement);
    },
    searcher(_, query, round) {
      const parameters = [...query.parameters(round)];
      return async () => {
        const rows: { id: number; total?: string }[] = await sql.unsafe(query.sql, parameters);
        return { total: Number(rows[0]?.total ?? 0), keys: rows.map(({ id }) => id) };
      };
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}
