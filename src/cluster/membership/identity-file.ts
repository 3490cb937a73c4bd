import type { NodeId } from "../../../protocol/ids.ts";
import type { Env } from "../../env/env.ts";
import { isShortage } from "../../storage/storage-error.ts";
import type { BootstrapState } from "./bootstrap.ts";
import { type Identity, type LastStart, writeIdentity } from "./identity.ts";
import type { SavedMetadata } from "./membership.ts";

/** The identity file of a running node. */
export class IdentityFile {
  readonly #env: Pick<Env, "fs" | "log">;
  readonly #directory: string;
  readonly #onFatal: (error: Error) => void;
  #identity: Identity;

  /** `identity` is what the file holds now. */
  constructor(
    env: Pick<Env, "fs" | "log">,
    directory: string,
    identity: Identity,
    onFatal: (error: Error) => void,
  ) {
    this.#env = env;
    this.#directory = directory;
    this.#identity = identity;
    this.#onFatal = onFatal;
  }

  /** The metadata that is durable. */
  get metadata(): SavedMetadata {
    return this.#identity.metadata;
  }

  /** Saves the metadata if it is new. After a full disk, the next call tries again. */
  saveMetadata(metadata: SavedMetadata): void {
    if (metadata !== this.metadata) this.#write({ ...this.#identity, metadata });
  }

  /** After a full disk, the next successful write includes the settings. */
  saveLastStart(lastStart: LastStart): void {
    this.#identity = { ...this.#identity, lastStart };
    this.#write(this.#identity);
  }

  /** The cluster has removed this node for good. */
  saveRemoval(): void {
    if (!this.#identity.isRemoved) this.#write({ ...this.#identity, isRemoved: true });
  }

  /** Returns `false` if the disk is full. */
  saveBootstrap(bootstrap: BootstrapState): boolean {
    return this.#write({ ...this.#identity, bootstrap });
  }

  /** Returns `false` if the disk is full. */
  saveLost(lost: readonly NodeId[]): boolean {
    return this.#write({ ...this.#identity, lost });
  }

  #write(identity: Identity): boolean {
    try {
      writeIdentity(this.#env.fs, this.#directory, identity);
      this.#identity = identity;
      return true;
    } catch (error) {
      // A node can run with a full disk, or without free file descriptors, and either may pass.
      if (isShortage(error)) this.#env.log.warn("cannot save the identity file now", { error });
      else this.#onFatal(error as Error);
      return false;
    }
  }
}
