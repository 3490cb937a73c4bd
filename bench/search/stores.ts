/** Flotilla and PostgreSQL behind one interface. Both sync their writes, and get one client. */
import type { Postgres } from "../harness/postgres.ts";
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

export function postgresStore({ sql, run }: Postgres): Store {
  const literal = (value: unknown): string => (value instanceof Float32Array ? `'[${value}]'` : `'${value}'`);
  return {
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
  };
}
