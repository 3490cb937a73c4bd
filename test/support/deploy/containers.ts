/**
 * Containers made of Linux namespaces, without a container engine. Each has its own address, mounts and
 * `/etc`, a read-only root and no capabilities. Their network has no route to the outside, and they resolve
 * names only through its hosts file.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { CommandProcess } from "../command-process.ts";

export type Variables = Readonly<Record<string, string>>;

export interface ContainerSpec {
  /** Directories of this machine, by their path below `/etc`, `/run` or `/var/lib` in the container. */
  readonly mounts?: Readonly<Record<string, string>>;
  readonly variables?: Variables;
  /** The container resolves none of the network's names. */
  readonly isOutside?: boolean;
  /** The container's own hosts file, in place of the network's. */
  readonly hosts?: string;
}

const PATH = `${process.env.PATH}:/usr/sbin:/sbin`;
const SHELL = ["env", `PATH=${PATH}`, "sh", "-ec"];
const NEW_NETWORK = ["unshare", "--map-root-user", "--net"];
const BRIDGE = "ip link add name br0 up type bridge";
const LOCALHOST = "127.0.0.1 localhost\n";

export function canRunContainers(): boolean {
  if (["unshare", "nsenter", "setpriv", "curl", "redis-cli"].some((name) => Bun.which(name) === null))
    return false;
  const script = `${BRIDGE}; ip link add type veth; mount -o remount,bind,ro /`;
  return Bun.spawnSync([...NEW_NETWORK, "--mount", ...SHELL, script]).success;
}

export class ContainerNetwork implements AsyncDisposable {
  /** In memory, so that other users of the disk cannot stall the nodes. */
  readonly #root = mkdtempSync(join("/dev/shm", "flotilla-containers-"));
  readonly #hosts = join(this.#root, "hosts");
  readonly #names = new Map<string, string>();
  readonly #bridge = holdNamespaces(NEW_NETWORK, [BRIDGE]);
  readonly #containers: Container[] = [];
  readonly #programs: string;
  #created = 0;

  /** `programs`: a directory to put on the containers' PATH. */
  constructor(programs: string) {
    this.#programs = programs;
    writeFileSync(this.#hosts, LOCALHOST);
  }

  /** A directory that lasts as long as the network. */
  volume(name: string): string {
    const path = join(this.#root, name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  /** Makes `name` resolve to the container's address. */
  publish(name: string, { ip }: Container): void {
    this.#names.set(name, `${ip} ${name}\n`);
    // Addresses have one length, so the file never shrinks, and readers never see it empty.
    writeFileSync(this.#hosts, [LOCALHOST, ...this.#names.values()].join(""), { flag: "r+" });
  }

  /** Creates a container with an address that was never used before. */
  async create({
    mounts = {},
    variables = {},
    isOutside = false,
    hosts = this.#hosts,
  }: ContainerSpec = {}): Promise<Container> {
    const number = 100 + this.#created++;
    const ip = `192.0.2.${number}`;
    const { pid } = (await this.#bridge).process;
    const holder = await holdNamespaces(
      [...enter(pid), "unshare", "--net", "--mount"],
      [
        `ip link add name eth0 type veth peer name veth${number} netns ${pid}`,
        `nsenter -t ${pid} -n ip link set veth${number} master br0 up`,
        `ip address add ${ip}/24 dev eth0; ip link set eth0 up; ip link set lo up`,
        "for path in /etc /run /var/lib; do mount -t tmpfs none $path; done",
        "echo 'hosts: files' > /etc/nsswitch.conf",
        isOutside ? `echo '${LOCALHOST}' > /etc/hosts` : `ln -s ${Bun.$.escape(hosts)} /etc/hosts`,
        ...Object.entries(mounts).map(
          ([path, source]) => `mkdir -p ${path}; mount --bind ${Bun.$.escape(source)} ${path}`,
        ),
        "mount -o remount,bind,ro /",
      ],
    );
    const path = [this.#programs, dirname(process.execPath), PATH].join(":");
    const container = new Container(ip, holder, { PATH: path, ...variables });
    this.#containers.push(container);
    return container;
  }

  /** The end of every process's output. */
  get logs(): string {
    return this.#containers.map(({ ip, logs }) => `--- ${ip}\n${logs}`).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#containers.map((container) => container.remove()));
    await (await this.#bridge).kill();
    rmSync(this.#root, { recursive: true });
  }
}

export class Container {
  readonly ip: string;
  readonly #holder: CommandProcess;
  readonly #variables: Variables;
  readonly #processes = new Set<CommandProcess>();

  constructor(ip: string, holder: CommandProcess, variables: Variables) {
    this.ip = ip;
    this.#holder = holder;
    this.#variables = variables;
  }

  get logs(): string {
    return [...this.#processes].map(({ out, err }) => (out + err).slice(-3000)).join("\n");
  }

  start(command: readonly string[]): CommandProcess {
    const variables = Object.entries(this.#variables).map(([name, value]) => `${name}=${value}`);
    const confined = [
      "setpriv",
      "--no-new-privs",
      "--bounding-set=-all",
      "--pdeathsig=KILL",
      "env",
      "-i",
      ...variables,
    ];
    const started = new CommandProcess(
      [...enter(this.#holder.process.pid), "--net", "--mount", ...confined, ...command],
      "/",
    );
    this.#processes.add(started);
    return started;
  }

  /** Runs a shell script and returns its output. Rejects if the script fails. */
  async run(script: string): Promise<string> {
    const shell = this.start(["sh", "-ec", script]);
    const exitCode = await shell.exitCode();
    this.#processes.delete(shell);
    if (exitCode !== 0) throw new Error(`${script}: exit code ${exitCode}: ${shell.out}${shell.err}`);
    return shell.out.trim();
  }

  /** Kills all processes. Packets to the address then go unanswered. */
  async remove(): Promise<void> {
    await Promise.all([...this.#processes, this.#holder].map((each) => each.kill()));
  }
}

function enter(pid: number): readonly string[] {
  return ["nsenter", "--target", String(pid), "--user", "--preserve-credentials"];
}

/** Starts a process that sets up its namespaces, and keeps them alive until this process ends. */
async function holdNamespaces(wrapper: readonly string[], setup: readonly string[]): Promise<CommandProcess> {
  const holder = new CommandProcess(
    [...wrapper, ...SHELL, [...setup, "echo created", "exec cat"].join("\n")],
    "/",
  );
  await holder.says(/^created$/m);
  return holder;
}
