import { SQL } from "bun";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { temporaryDirectory } from "./cleanup.ts";
import { runProgram, startPrograms } from "./programs.ts";

/** Like Flotilla, PostgreSQL then keeps the data in memory, and gives a query one thread. */
const SETTINGS = [
  "shared_buffers=1GB",
  "max_wal_size=4GB",
  "max_parallel_workers_per_gather=0",
  "jit=off",
  "random_page_cost=1.1",
];

/** A server, and one connection to it. */
export interface Postgres extends AsyncDisposable {
  readonly sql: SQL;
  /** Runs statements without parameters. */
  run(text: string): Promise<unknown>;
}

export async function startPostgres(): Promise<Postgres> {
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
  const resources = stack.move();
  return { sql, run, [Symbol.asyncDispose]: () => resources.disposeAsync() };
}
