/**
 * Runs the commands, variables and probes of the files in `deploy/` with the real executable, in network
 * namespaces.
 */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import type { Topology } from "../../protocol/messages.ts";
import { createUserCertificate } from "../../src/env/certificate-authority.ts";
import type { CommandProcess } from "../support/command-process.ts";
import { cronJob, timerJob } from "../support/deploy/backup-jobs.ts";
import {
  type Container,
  ContainerNetwork,
  canRunContainers,
  type Variables,
} from "../support/deploy/containers.ts";
import { buildExecutable, deployFile, documented, FEW_SHARDS, IMAGE } from "../support/deploy/image.ts";
import { type Pod, probe, startPod } from "../support/deploy/pods.ts";
import { eventually } from "../support/eventually.ts";

/** The interval of checks that start a process. */
const POLL_MS = 750;
const CREATE_ADMIN =
  "echo secret | flotilla --password-file /var/lib/flotilla/initial-password user set admin --new-password allkeys allchannels +@all";
const CREATE_BACKUP_USER = /flotilla user set backup .*/.exec(documented("user set backup", "backup.md"))![0];
const ADMIN = { FLOTILLA_USER: "admin", FLOTILLA_PASSWORD: "secret", REDISCLI_AUTH: "secret" };
const PAIRS = "a 1 b 2 c 3 d 4 e 5 f 6";

interface ComposeService {
  entrypoint?: string[];
  command?: string[];
  environment?: Variables;
  ports?: string[];
  volumes: string[];
}

describe.skipIf(!canRunContainers())("deployments", () => {
  let source: string;
  let programs: string;
  beforeAll(async () => {
    source = mkdtempSync(join(tmpdir(), "flotilla-image-"));
    programs = await buildExecutable(source);
  });
  afterAll(() => rmSync(source, { recursive: true }));

  const scenario = (name: string, body: (network: ContainerNetwork) => Promise<void>): void =>
    test(name, async () => {
      await using network = new ContainerNetwork(programs);
      await body(network).catch((error: unknown) => {
        console.error(network.logs);
        throw error;
      });
    });

  /** Runs the documented commands that create certificates, and returns their directory. */
  async function certificates(network: ContainerNetwork, text: string, page?: string): Promise<string> {
    const directory = network.volume("workstation");
    await Bun.$`sh -ec ${documented(text, page)}`
      .cwd(directory)
      .env({ PATH: `${programs}:${process.env.PATH}` })
      .quiet();
    return join(directory, "certs");
  }

  scenario(
    "Compose: clients use one published port, and the data survives new containers",
    async (network) => {
      const { services } = Bun.YAML.parse(deployFile("compose.yaml")) as {
        services: Record<string, ComposeService>;
      };
      const start = async (name: string) => {
        const {
          entrypoint = IMAGE.entrypoint,
          command = IMAGE.command,
          environment,
          volumes,
        } = services[name]!;
        const mounts = volumes
          .map((text) => text.split(":"))
          .map(([volume, path]) => [path, network.volume(volume!)]);
        const container = await network.create({
          mounts: Object.fromEntries(mounts),
          variables: { ...IMAGE.variables, ...FEW_SHARDS, ...environment },
        });
        network.publish(name, container);
        return { container, main: container.start([...entrypoint, ...command]) };
      };
      const up = async (): Promise<Container[]> => {
        expect(await (await start("secret")).main.exitCode()).toBe(0);
        const nodes = await Promise.all(["n1", "n2", "n3"].map(start));
        for (const { container } of nodes) await succeeds(container, IMAGE.healthCheck);
        route(network, [nodes[0]!.container]);
        return nodes.map(({ container }) => container);
      };
      const nodes = await up();
      const host = await outsideClient(
        network,
        ADMIN,
        services.n1!.ports!.map((text) => text.replace("127.0.0.1:", "")),
      );
      expect(await host.run("unset REDISCLI_AUTH; redis-cli -p 7001 acl setuser early")).toContain("NOAUTH");
      await nodes[0]!.run(CREATE_ADMIN);
      await succeeds(host, `flotilla mput ${PAIRS}`);
      expect(await host.run("redis-cli -p 7001 --user admin mget a b c d e f")).toBe("1\n2\n3\n4\n5\n6");
      expect(await host.run("redis-cli -p 7001 --user admin info cluster")).toContain("cluster_enabled:0");
      expect(await host.run("curl -fsS -u admin:secret http://127.0.0.1:8001/v1/keys/c")).toBe("3");
      const measured = await host.run(
        "flotilla bench --workload a --keys 100 --seconds 0.2 --warmup 0 --json",
      );
      expect(JSON.parse(measured)).toMatchObject({ errors: 0, redirects: 0 });

      await Promise.all(nodes.map((node) => node.remove()));
      await up();
      expect(await host.run("flotilla --raw get f")).toBe("6");
    },
  );

  scenario("the checklist works where a server's own name is a loopback address", async (network) => {
    const directory = dirname(await certificates(network, "certs init", "security.md"));
    const ipOf = (number: number): string => `192.0.2.${99 + number}`;
    const servers: Container[] = [];
    for (const own of [1, 2, 3, 4]) {
      // The first server knows its network address, so that both kinds of server are covered.
      const lines = [1, 2, 3, 4].map((n) => `${n === own && n > 1 ? "127.0.1.1" : ipOf(n)} db${n}.example\n`);
      const hosts = join(directory, `hosts${own}`);
      writeFileSync(hosts, lines.join(""));
      const variables = { ...FEW_SHARDS, FLOTILLA_TLS_CA: "certs/ca.crt" };
      servers.push(await network.create({ hosts, variables, mounts: { "/var/lib/work": directory } }));
      expect(servers.at(-1)!.ip).toBe(ipOf(own));
    }
    const start = (number: number, line: string) =>
      servers[number - 1]!.start(["sh", "-ec", `cd /var/lib/work; exec ${line}`]);
    const run = (number: number, script: string) => servers[number - 1]!.run(`cd /var/lib/work\n${script}`);
    const initial = (number: number): string =>
      documented("--id n1 --host").replaceAll(/(--id |certs\/)n1/g, `$1n${number}`);

    const unreachable = start(2, initial(2).replace("--host 0.0.0.0", "--data unreachable"));
    await unreachable.says(/db2.example resolves to the loopback address 127.0.1.1.*--host 0.0.0.0/);
    await unreachable.says(/serves on/);
    expect(
      await run(
        2,
        "flotilla --addr db2.example:7001 --password-file unreachable/initial-password --timeout 1000 doctor 2>&1 || true",
      ),
    ).toContain("/etc/hosts");
    await unreachable.kill();

    const nodes = [1, 2, 3].map((number) => start(number, initial(number)));
    for (const node of nodes) await node.says(/^ready/m);
    const [exports, createAdmin] = documented("export FLOTILLA_USER=admin").split("\n");
    await run(1, `${exports}; echo secret | ${createAdmin}`);
    const asAdmin = `${exports} FLOTILLA_USER=admin FLOTILLA_PASSWORD=secret\n`;
    await succeeds(servers[0]!, `cd /var/lib/work; ${asAdmin}flotilla token create > token`);
    await Bun.$`${join(programs, "flotilla")} certs node n4 --host db4.example`.cwd(directory).quiet();
    const joined = start(4, documented("--replaces n3"));
    await joined.says(/^ready/m);
    await run(1, asAdmin + documented("replace n3 n4"));

    await joined.kill();
    rmSync(join(directory, "token"));
    const restarted = start(4, documented("--replaces n3"));
    await restarted.says(/^ready/m);
    for (const node of [...nodes, joined, restarted]) expect(node.err).not.toContain("cannot reach");
  });

  scenario("Kubernetes: bootstrap, rolling restart, a fourth pod and a lost volume", async (network) => {
    const tls = network.volume("tls");
    cpSync(await certificates(network, "certs client joiner"), tls, { recursive: true });
    const pods = await Promise.all([0, 1, 2].map((ordinal) => startPod(network, ordinal)));
    const passes = (pod: Pod, name: Parameters<typeof probe>[1]) =>
      eventually(`${name} of ${pod.host}`, async () => (await probe(pod, name)) === 200, { intervalMs: 200 });
    const routeTo = (targets: readonly Pod[]) =>
      route(
        network,
        targets.map(({ container }) => container),
      );
    /** The name follows the pod's new address only after the node has started. */
    const recreate = async (ordinal: number): Promise<void> => {
      const pod = await startPod(network, ordinal);
      pods[ordinal] = pod;
      await passes(pod, "startupProbe");
      network.publish(pod.host, pod.container);
      await passes(pod, "readinessProbe");
      routeTo(pods);
    };

    // No name resolves yet.
    for (const pod of pods) await passes(pod, "livenessProbe");
    await pods[0]!.node.says(/waiting for all initial members/);
    expect(await probe(pods[0]!, "readinessProbe")).toBe(503);
    for (const pod of pods) network.publish(pod.host, pod.container);
    for (const pod of pods) await passes(pod, "readinessProbe");
    await pods[0]!.container.run(IMAGE.healthCheck);
    await pods[0]!.container.run(CREATE_ADMIN);
    routeTo(pods);

    const login = { ...ADMIN, FLOTILLA_TLS_CA: join(tls, "ca.crt") };
    const inside = await network.create({ variables: { ...login, FLOTILLA_ADDR: `${pods[0]!.host}:7001` } });
    const outside = await outsideClient(network, login, ["7001:7001", "8001:8001"]);
    await succeeds(inside, /flotilla --user admin user set joiner.*/.exec(documented("set joiner"))![0]);
    await outside.run(`flotilla mput ${PAIRS}`);
    const put =
      'curl -fsS --cacert "$FLOTILLA_TLS_CA" -u admin:secret -X PUT -d 1 https://127.0.0.1:8001/v1/keys/http';
    const http = outside.start(["sh", "-ec", `while :; do ${put}; printf .; sleep 0.2; done`]);
    createUserCertificate(tls, "admin");
    const counters = [inside, outside].map((client) => client.start(helper("counters.ts", tls)));
    await advance([http, ...counters]);

    for (const ordinal of [2, 1, 0]) {
      const { node, container } = pods[ordinal]!;
      routeTo(pods.toSpliced(ordinal, 1));
      // The preStop hook leaves time for this.
      await advance([http, ...counters]);
      node.process.kill("SIGTERM");
      expect(await node.exitCode()).toBe(0);
      await container.remove();
      await recreate(ordinal);
    }
    await advance([http]);
    await http.kill();

    await recreate(3);
    expect(await inside.run("flotilla status")).toContain("flotilla split");
    await inside.run("flotilla split --yes");
    await eventually(
      "the fourth pod leads a shard",
      async () => (await inside.run("flotilla --json topology")).includes('"leader":"flotilla-3"'),
      { intervalMs: POLL_MS },
    );
    await advance(counters);
    for (const { process } of counters) await process.stdin.end();
    for (const each of counters) await each.says(/all requests succeeded/);

    await pods[1]!.container.remove();
    rmSync(network.volume("data-flotilla-1"), { recursive: true });
    cpSync(await certificates(network, "certs node flotilla-1b"), tls, { recursive: true });
    writeFileSync(join(network.volume("ids"), "flotilla-1"), "flotilla-1b");
    await recreate(1);
    const { nodes, shards } = JSON.parse(await inside.run("flotilla --json topology")) as Topology;
    expect(shards.flatMap(({ replicas }) => replicas)).not.toContain("flotilla-1");
    expect(nodes).toContainEqual(expect.objectContaining({ id: "flotilla-1b", labels: { zone: "zone-1" } }));
    await inside.run("flotilla replace flotilla-1 flotilla-1b --yes");
    await eventually(
      "the replacement leads a shard",
      async () => (await inside.run("flotilla --json topology")).includes('"leader":"flotilla-1b"'),
      { intervalMs: POLL_MS },
    );
    routeTo([pods[1]!]);
    expect(
      await outside.run('redis-cli --tls --cacert "$FLOTILLA_TLS_CA" -p 7001 --user admin mget a b c d e f'),
    ).toBe("1\n2\n3\n4\n5\n6");

    createUserCertificate(tls, "backup");
    await inside.run(CREATE_BACKUP_USER);
    network.publish("flotilla", pods[0]!.container);
    const { script, variables } = cronJob("/var/lib/backups");
    const mounts = { "/etc/flotilla/tls": tls, "/var/lib/backups": network.volume("backups") };
    expect(await succeeds(await network.create({ mounts, variables }), script)).toStartWith("saved ");
  });

  scenario("systemd: the unit's command and configuration file run a cluster with TLS", async (network) => {
    const certs = await certificates(network, "certs init", "security.md");
    createUserCertificate(certs, "backup");
    const [nohup, program, ...args] = /^ExecStart=(.*)$/m
      .exec(deployFile("systemd/flotilla.service"))![1]!
      .split(" ");
    const servers = await Promise.all(
      [1, 2, 3].map(async (number) => {
        const etc = network.volume(`etc-${number}`);
        writeFileSync(
          join(etc, "node.toml"),
          deployFile("systemd/node.toml").replace('"n1"', `"n${number}"`),
        );
        for (const name of ["ca.crt", "backup.crt", "backup.key"]) cpSync(join(certs, name), join(etc, name));
        for (const type of ["crt", "key"])
          cpSync(join(certs, `n${number}.${type}`), join(etc, `node.${type}`));
        const mounts = {
          "/etc/flotilla": etc,
          "/var/lib/flotilla": network.volume(`data-${number}`),
          "/var/lib/flotilla-backup": network.volume("backups"),
        };
        const server = await network.create({
          mounts,
          variables: { ...FEW_SHARDS, FLOTILLA_TLS_CA: "/etc/flotilla/ca.crt" },
        });
        network.publish(`db${number}.example`, server);
        server.start([nohup!, basename(program!), ...args]);
        return server;
      }),
    );
    const curl = 'curl -sS --cacert "$FLOTILLA_TLS_CA" https://db2.example:8001';
    for (const server of servers) await server.run(documented("until curl").split("\n")[1]!);
    await servers[0]!.run(CREATE_ADMIN);
    await succeeds(servers[0]!, `${curl}/v1/keys/a -f -u admin:secret -X PUT -d 1`);
    expect(await servers[0]!.run(`${curl}/v1/keys/a`)).toContain("UNAUTHENTICATED");
    expect(await servers[0]!.run("redis-cli -h db2.example -p 7001 get a")).toContain("use TLS");

    await servers[0]!.run(`export FLOTILLA_USER=admin FLOTILLA_PASSWORD=secret; ${CREATE_BACKUP_USER}`);
    const { script, variables } = timerJob();
    const exported = Object.entries(variables).map(([name, value]) => `export ${name}=${value}; `);
    expect(
      await servers[0]!.run(`${exported.join("")}${script} && ${script.replace(/--keep.*/, "--verify")}`),
    ).toContain("1 key in");
  });
});

function succeeds(container: Container, script: string): Promise<string> {
  return eventually(script, () => container.run(script), { intervalMs: POLL_MS });
}

function helper(name: string, ...args: string[]): string[] {
  return [process.execPath, join(import.meta.dir, "../support/deploy", name), ...args];
}

/** A machine whose clients reach the cluster only through forwarded ports on 127.0.0.1. */
async function outsideClient(
  network: ContainerNetwork,
  variables: Variables,
  ports: string[],
): Promise<Container> {
  const client = await network.create({
    variables: { ...variables, FLOTILLA_ADDR: "127.0.0.1:7001" },
    isOutside: true,
  });
  await client
    .start(helper("load-balancer.ts", join(network.volume("service"), "targets"), ...ports))
    .says(/listening/);
  return client;
}

/** Sets the targets of the forwarded ports. */
function route(network: ContainerNetwork, targets: readonly Container[]): void {
  const path = join(network.volume("service"), "targets");
  writeFileSync(`${path}.new`, targets.map(({ ip }) => ip).join());
  renameSync(`${path}.new`, path);
}

/** Waits until each client has completed a round that began after this call. */
async function advance(clients: readonly CommandProcess[]): Promise<void> {
  await Promise.all(clients.map((client) => client.says(new RegExp(`^\\.{${client.out.length + 2}}`))));
}
