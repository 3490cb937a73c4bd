/**
 * The guest of one part of `run.sh`, which has prepared the current directory. The part is process 1 of its
 * namespace, so the guest ends with it.
 */
import { readFileSync } from "node:fs";
import { eventually, within } from "../../support/eventually.ts";
import { PASSWORD, spawnOnTerminal } from "../../support/terminal-session.ts";

const DEADLINE = { deadlineMs: 30 * 60_000, intervalMs: 2000 };
/** The guest's clock counts instructions, so that timeouts hold however slow the emulation is. */
const QEMU = `qemu-system-x86_64 -accel tcg,tb-size=1024 -icount shift=0,sleep=on -cpu max,-erms,-la57 -m 3072
  -display none -vga none -serial file:console.log -kernel vmlinuz
  -drive file=disk.raw,format=raw,if=none,id=disk,snapshot=on -device nvme,drive=disk,serial=1
  -drive file=files.raw,format=raw,if=virtio,readonly=on
  -nic user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:2222-:22`.split(/\s+/);
const KERNEL_FLAGS =
  "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet systemd.show_status=1 systemd.ssh_auto=no mitigations=off " +
  "init_on_alloc=0 cryptomgr.notests lsm=apparmor audit=0 nowatchdog norandmaps nokaslr tsc=reliable";
const SSH =
  `ssh -F none -i key -p 2222 -o ControlPath=ssh-socket -o StrictHostKeyChecking=no -o LogLevel=error
  -o UserKnownHostsFile=/dev/null -o KexAlgorithms=curve25519-sha256 root@127.0.0.1`.split(/\s+/);

/** Makes the rest of a script log in as the user `admin`. */
export const LOGIN = `export FLOTILLA_USER=admin FLOTILLA_PASSWORD='${PASSWORD}' REDISCLI_AUTH='${PASSWORD}'`;
/** The guest's copy of this folder. */
export const SCRIPTS = "/mnt/source/test/deploy/guest";

/** Runs a shell script outside the guest, on a terminal. Answers its questions, and rejects if it fails. */
export function outside(script: string): Promise<string> {
  return complete(["bash", "-ec", script], script);
}

/** The same in the guest. */
export function inside(script: string): Promise<string> {
  const whole = `export PAGER=cat SYSTEMD_COLORS=0 PATH=$PATH:/mnt/bin\n${script}`;
  return complete([...SSH, "-tt", `bash -ec '${whole.replaceAll("'", "'\\''")}'`], script);
}

export function ssh(...args: string[]): Promise<string> {
  return complete([...SSH, ...args], args.join(" "));
}

/** Repeats a script in the guest until it succeeds. */
export function until(script: string): Promise<string> {
  return eventually(script, () => inside(script), DEADLINE);
}

async function complete(command: string[], name: string): Promise<string> {
  await using running = spawnOnTerminal(command, process.cwd(), "y");
  const { code, shown } = await within(name, running.ended, DEADLINE).catch((cause) => {
    throw new Error(running.shown(), { cause });
  });
  if (code !== 0) throw new Error(`${name}\nended with code ${code}:\n${shown}`);
  return shown.trim();
}

/** Waits for the guest's boot with this number, and opens the connection that all later scripts share. */
export async function connect(boot: number): Promise<void> {
  const boots = (): number =>
    readFileSync("console.log", "utf8").match(/Started.*ssh\.service/g)?.length ?? 0;
  await eventually("the guest has booted", () => boots() >= boot, DEADLINE);
  Bun.spawn([...SSH, "-M", "-N"], { stderr: "ignore" }).unref();
  await eventually("the guest accepts a login", () => ssh("-O", "check"), DEADLINE);
}

/**
 * Boots a fresh guest, and runs the steps. After a failure, prints the output of `diagnosis` in the guest.
 */
export async function runPart(
  steps: Record<string, () => Promise<unknown>>,
  diagnosis: string,
): Promise<void> {
  const boot = async (): Promise<void> => {
    await outside("ip link set lo up; rm -f console.log ssh-socket");
    Bun.spawn([...QEMU, "-append", KERNEL_FLAGS]).unref();
    await connect(1);
  };
  for (const [name, step] of Object.entries({ "boot a guest": boot, ...steps })) {
    const startedMs = performance.now();
    try {
      await step();
    } catch (error) {
      console.error(`FAILED: ${name}`, error, await inside(diagnosis).catch(String));
      process.exitCode = 1;
      return;
    }
    console.log(`ok: ${name} (${Math.round((performance.now() - startedMs) / 1000)} s)`);
  }
}
