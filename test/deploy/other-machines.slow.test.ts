/** Access to a node from other machines. Each machine is a network namespace with its own address. */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ClusterStatus, Topology } from "../../protocol/messages.ts";
import { releasedSources } from "../compatibility/earlier-release.ts";
import { ROOT } from "../house/source-files.ts";
import type { CommandProcess } from "../support/command-process.ts";
import { type Container, ContainerNetwork, canRunContainers } from "../support/deploy/containers.ts";
import { eventually } from "../support/eventually.ts";

const [released] = await releasedSources();
const flotillaIn = (root: string): string => `${process.execPath} ${join(root, "src/bin/flotilla.ts")}`;
const FLOTILLA = flotillaIn(ROOT);
const ADMIN = "user set admin --new-password allkeys allchannels +@all";
const SECRET = "--cluster-secret-file secret";
const tlsOf = (name: string, certs = "certs"): string =>
  `--tls-ca ${certs}/ca.crt --tls-cert ${certs}/${name}.crt --tls-key ${certs}/${name}.key`;

/** The machines share their working directory. */
class Machine {
  readonly ip: string;
  readonly #container: Container;
  #node: CommandProcess | undefined;

  constructor(container: Container) {
    this.ip = container.ip;
    this.#container = container;
  }

  /** The output and the errors of a script, whether it succeeds or not. */
  try(script: string): Promise<string> {
    return this.run(`(${script}) 2>&1 || true`);
  }

  run(script: string): Promise<string> {
    return this.#container.run(`cd /var/lib/work; ${script}`);
  }

  /** Repeats a script until it succeeds. */
  until(script: string): Promise<string> {
    return eventually(script, () => this.run(script), { intervalMs: 500 });
  }

  spawn(flags: string, program = FLOTILLA): CommandProcess {
    return this.#container.start(["sh", "-ec", `cd /var/lib/work; exec ${program} node ${flags}`]);
  }

  async stop(): Promise<void> {
    this.#node?.process.kill("SIGTERM");
    await this.#node?.exitCode();
  }

  /** Replaces this machine's node, and waits until the new one is ready. */
  async start(flags: string, program = FLOTILLA): Promise<void> {
    await this.stop();
    this.#node = this.spawn(flags, program);
    await this.#node.says(/^ready/m);
  }

  /** The errors of a node that must refuse to start. */
  async refusal(flags: string): Promise<string> {
    const node = this.spawn(flags);
    expect(await node.exitCode()).toBe(1);
    return node.err;
  }
}

type Machines = readonly [Machine, Machine, Machine];

function scenario(name: string, body: (machines: Machines, work: string) => Promise<void>): void {
  test(name, async () => {
    await using network = new ContainerNetwork(ROOT);
    const work = network.volume("work");
    writeFileSync(join(work, "secret"), "5eed".repeat(16));
    const create = async () => new Machine(await network.create({ mounts: { "/var/lib/work": work } }));
    await body([await create(), await create(), await create()], work).catch((error: unknown) => {
      console.error(network.logs);
      throw error;
    });
  });
}

function memberFlags(machines: Machines): (at: number) => string {
  const peers = machines.map(({ ip }, at) => `n${at + 1}=${ip}:7001`).join(",");
  return (at) => `--id n${at + 1} --shards 2 --peers ${peers}`;
}

function contentOf(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== "LOCK")
    .map(({ parentPath, name }) => `${name} ${Bun.hash(readFileSync(join(parentPath, name)))}`)
    .sort();
}

describe.skipIf(!canRunContainers())("other machines", () => {
  scenario("clients need credentials on every port, unless --allow-anonymous", async ([server, other]) => {
    const flags = "--id n1 --shards 2 --host 0.0.0.0 --http-port 8001";
    const redis = `redis-cli -h ${server.ip} -p 7001`;
    const cli = `${FLOTILLA} --addr ${server.ip}:7001`;
    const url = `http://${server.ip}:8001`;
    const status = (path: string, options = "") =>
      other.run(`curl -s -o /dev/null -w '%{http_code}' ${options} ${url}${path}`);
    const expectRefusals = async (redisError: string, advice: string): Promise<void> => {
      for (const command of ["get key", "flushall", "subscribe news", "info", "sentinel masters"])
        expect(await other.try(`timeout 10 ${redis} ${command} | head -n 1`)).toStartWith(redisError);
      expect(await other.try(`printf 'auth default any\\nreset\\nget key\\n' | ${redis}`)).not.toContain(
        "value",
      );
      expect(await other.try(`${cli} get key`)).toContain(advice);
      expect(await other.try(`FLOTILLA_PASSWORD=any ${cli} get key`)).toContain("password is wrong");
      for (const path of ["/v1/keys/key", "/metrics", "/v1/status"])
        expect([await status(path), await status(path, "-u default:any")]).toEqual(["401", "401"]);
      expect([await status("/livez"), await other.until(`curl -fs ${url}/readyz`)]).toEqual(["200", "ready"]);
    };

    await server.start(flags);
    expect(await server.run(`${redis} set key value`)).toBe("OK");
    await expectRefusals("DENIED", "--allow-anonymous");
    expect(await other.run(`curl -s ${url}/v1/keys/key`)).toContain("--allow-anonymous");
    expect(await server.run(`${redis} info`)).toContain("flotilla_open_to:machine");

    await server.start(`${flags} --allow-anonymous`);
    expect(await other.run(`${redis} get key`)).toBe("value");
    expect(await other.run(`${redis} info`)).toContain("flotilla_open_to:network");

    await server.start(flags);
    await server.run(`echo secret | ${cli} ${ADMIN}`);
    await expectRefusals("NOAUTH", "authenticate first");
    expect(await other.run(`REDISCLI_AUTH=secret ${redis} --user admin get key`)).toBe("value");
    expect(await server.run(`${redis} get key`)).toBe("value");
  });

  scenario("a node joins only with the cluster's secret", async ([first, second], work) => {
    const joiner = `--id n2 --host ${second.ip} --join ${first.ip}:7001`;
    writeFileSync(join(work, "wrong"), "0".repeat(32));
    await first.start(`--id n1 --shards 2 --host ${first.ip} ${SECRET}`);
    for (const flags of ["--allow-anonymous", "--cluster-secret-file wrong"])
      expect(await second.refusal(`${joiner} ${flags}`)).toContain("--cluster-secret-file");
    expect(await first.refusal(`--id n3 --port 7003 --join ${first.ip}:7001`)).toContain("has a secret");
    await second.start(`${joiner} ${SECRET}`);

    // This node shares the first machine under another name.
    await first.spawn(`--id n4 --port 7004 --join ${first.ip}:7001 ${SECRET}`).says(/has joined|serves on/);
    const { nodes } = JSON.parse(
      await first.run(`${FLOTILLA} --addr ${first.ip}:7001 --json topology`),
    ) as Topology;
    expect(nodes.map(({ id, labels }) => `${id} ${labels.host}`)).toEqual([
      "n1 undefined",
      "n2 undefined",
      `n4 ${first.ip}`,
    ]);
  });

  scenario("a node that would refuse an open cluster does not join it", async ([first, second]) => {
    const joiner = `--id n2 --host ${second.ip} --join ${first.ip}:7001 ${SECRET}`;
    await first.start(`--id n1 --shards 2 --host ${first.ip} --allow-anonymous`);
    for (const flags of ["", "--allow-plain"])
      expect(await second.refusal(`${joiner} ${flags}`)).toContain("--allow-anonymous");
    await second.start(`${joiner} --allow-plain --allow-anonymous`);
  });

  scenario("the commands need no login on a node's machine, whichever node leads", async (machines) => {
    const member = memberFlags(machines);
    await Promise.all(machines.map((machine, at) => machine.start(`${member(at)} ${SECRET}`)));
    // At most one of these two machines has the leader.
    for (const [at, machine] of machines.slice(0, 2).entries()) {
      const cli = `${FLOTILLA} --addr ${machine.ip}:7001`;
      await machine.run(`${cli} put key${at} value`);
      expect(await machine.run(`${cli} scan key${at}`)).toContain("value");
      expect(await machine.run(`${cli} redis get key${at}`)).toContain("value");
      const prompt = `${FLOTILLA} repl --redis --addr ${machine.ip}:7001`;
      expect(await machine.run(`echo get key${at} | ${prompt}`)).toContain("value");
      await machine.run(`${cli} backup backup${at}; ${cli} export keys${at}.rdb`);
      await machine.run(`${cli} delete key${at}; ${cli} import keys${at}.rdb`);
    }
  });

  scenario(
    "a node joins only with TLS and a certificate of the cluster's authority",
    async ([first, second]) => {
      const issue = `${FLOTILLA} certs init; for n in n1 n2; do ${FLOTILLA} certs node $n; done`;
      await first.run(`${issue}; mv certs foreign; ${issue}`);
      const joiner = `--id n2 --host ${second.ip} --join ${first.ip}:7001`;
      // This seed would admit a node that fell back to plain text.
      const seed = `--id n1 --shards 2 --host ${first.ip} ${tlsOf("n1")}`;
      await first.start(`${seed} --allow-plain --allow-anonymous`);
      const foreign = second.spawn(`${joiner} ${tlsOf("n2", "foreign")}`);
      await foreign.says(/cannot join the cluster yet/);
      const cli = `${FLOTILLA} --addr ${first.ip}:7001`;
      expect((JSON.parse(await first.run(`${cli} --json topology`)) as Topology).nodes).toHaveLength(1);
      await foreign.kill();

      await first.start(seed);
      expect(await first.try(`${cli} get key`)).toContain("use TLS");
      expect(await second.try(`${cli} --tls-ca certs/ca.crt get key`)).toContain("--allow-anonymous");
      await second.start(`${joiner} ${tlsOf("n2")}`);
    },
  );

  if (released !== undefined)
    scenario(
      "an open cluster of the last release upgrades, goes back, and gets protected",
      async (machines, work) => {
        const old = flotillaIn(released.root);
        const member = memberFlags(machines);
        const [first, second, third] = machines;
        let count = 0;
        /** Writes through the node that has just started, from its own machine. */
        const restart = async (at: number, flags: string, program = FLOTILLA): Promise<void> => {
          const machine = machines[at]!;
          await machine.start(`${member(at)} ${flags}`, program);
          expect(await machine.run(`redis-cli -h ${machine.ip} -p 7001 incr count`)).toBe(String(++count));
        };
        const remoteRead = () => third.run(`redis-cli -h ${first.ip} -p 7001 get count`);
        await Promise.all(machines.map((machine, at) => machine.start(member(at), old)));

        await first.stop();
        const before = contentOf(join(work, "data/n1"));
        expect(await first.refusal(member(0))).toContain("--allow-anonymous");
        expect(await first.refusal(`${member(0)} ${SECRET}`)).toContain("--allow-plain");
        expect(await first.refusal(`${member(0)} ${SECRET} --allow-plain`)).toContain("--allow-anonymous");
        expect(contentOf(join(work, "data/n1"))).toEqual(before);

        for (const at of [0, 1]) await restart(at, "--allow-anonymous");
        expect(await remoteRead()).toBe("2");
        for (const at of [1, 0]) await restart(at, "", old);
        expect(await remoteRead()).toBe("4");

        for (const at of [0, 1, 2]) await restart(at, `--allow-anonymous ${SECRET} --allow-plain`);
        expect(await remoteRead()).toBe("7");
        for (const at of [0, 1, 2]) await restart(at, "");
        expect(await remoteRead()).toStartWith("DENIED");
        await second.until(`echo secret | ${FLOTILLA} --addr ${second.ip}:7001 ${ADMIN}`);
        const login = `FLOTILLA_PASSWORD=secret ${FLOTILLA} --user admin --addr ${first.ip}:7001`;
        const status = JSON.parse(await third.until(`${login} --json status`)) as ClusterStatus;
        expect(status.nodes.map((node) => node.status?.access.unproven)).toEqual([[], [], []]);
      },
    );

  scenario("the operator creates the first user, and replaces its lost password", async (machines) => {
    const member = memberFlags(machines);
    const [first, , third] = machines;
    const cli = `${FLOTILLA} --addr ${first.ip}:7001`;
    expect(await first.refusal(`${member(0)} --require-auth`)).toContain("--cluster-secret-file");
    await Promise.all(machines.map((machine, at) => machine.start(`${member(at)} --require-auth ${SECRET}`)));
    // A proxy on this machine would look the same.
    expect(await first.try(`echo secret | ${cli} ${ADMIN}`)).toContain("initial-password");
    const initial = `${cli} --password-file data/n1/initial-password`;
    await first.until(`echo lost | ${initial} ${ADMIN}`);
    expect(await first.try(`${initial} user list`)).toContain("password is wrong");

    await first.run(`${FLOTILLA} certs init; ${FLOTILLA} certs node n1; ${FLOTILLA} certs client admin`);
    await first.start(`${member(0)} ${tlsOf("n1")} --allow-plain`);
    await first.until(`echo found | ${cli} ${tlsOf("admin")} user set admin --new-password`);
    await first.start(`${member(0)} --forget-tls`);
    await third.until(`FLOTILLA_PASSWORD=found ${cli} --user admin put key value`);
  });
});
