import { rejects } from "node:assert/strict";
import { inside, LOGIN, SCRIPTS } from "./guest.ts";

/** Controls `writer.py` in the guest. */
export class Writer {
  readonly #mode: string;
  readonly #arguments: string;

  constructor(mode: "plain" | "sentinel" | "cluster", addresses: string, authority = "") {
    this.#mode = mode;
    this.#arguments = `${mode} ${addresses} ${authority}`;
  }

  async start(): Promise<void> {
    await inside(`touch /root/${this.#mode}.log`);
    await this.#run("write", `systemd-run -u writer-${this.#mode} -E FLOTILLA_PASSWORD`);
    await this.advances();
  }

  /** Waits until a write that began after this call has been acknowledged. */
  async advances(): Promise<void> {
    const count = `$(wc -l < /root/${this.#mode}.log)`;
    await inside(`before=${count}
      until [ ${count} -gt $((before + 1)) ]; do systemctl is-active -q writer-${this.#mode}; sleep 1; done`);
  }

  async hasLostNothing(): Promise<void> {
    console.log(await this.#run("check"));
  }

  /** Deletes an acknowledged key, and expects `restore` to bring it back. */
  async survivesMistake(restore: string): Promise<void> {
    await this.#run("delete");
    await rejects(this.#run("check"), / 1 lost/);
    await inside(restore.replace("customer:", `${this.#mode}:`));
    await this.hasLostNothing();
  }

  #run(action: string, wrapper = ""): Promise<string> {
    return inside(`${LOGIN}; ${wrapper} python3 ${SCRIPTS}/writer.py ${action} ${this.#arguments}`);
  }
}
