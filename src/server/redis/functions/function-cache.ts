import { decodeObject } from "../../../../protocol/cbor-object.ts";
import {
  FUNCTION_LEASE_MS,
  FUNCTION_NAME_BYTES_MAX,
  type FunctionCatalog,
  type FunctionLibrary,
  functionCatalogSchema,
} from "../../../../protocol/client/function-libraries.ts";
import type { SearchIndex } from "../../../../protocol/client/search-indexes.ts";
import type { ClientRequest, ClientResponse } from "../../../../protocol/messages.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { SERVER } from "../../../net/access.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import { errorText } from "../../../redis/errors.ts";
import { type Script, scriptOf } from "../../../redis/lua/script.ts";
import { askSystemGroup, type SystemClient } from "./system-client.ts";

/**
 * This node's copy of the libraries of FUNCTION LOAD, and of the definitions of search indexes. Each read
 * from the system group's leader grants a lease: a short time during which the copy may be used without
 * asking again.
 */
export class FunctionCache {
  readonly #server: SystemClient;
  #catalog: FunctionCatalog = { version: "", libraries: [] };
  /** Maps a function's name, in lower case, to its library. `script` is computed when first needed. */
  #byFunction = new Map<string, { readonly library: FunctionLibrary; script?: Script }>();
  #leaseUntilMs = Number.NEGATIVE_INFINITY;
  #revocations = 0;
  #isReading = false;
  /** Why the last read of the libraries failed. */
  #failure: string | undefined;
  /** Maps each command that waits for the libraries to the callback that resumes the command's connection. */
  readonly #waiting = new Map<Arguments, () => void>();
  /**
   * The commands that were already waiting when a finished read of the libraries began. They may use the
   * cache even without a lease. Otherwise, if reads took longer than a lease, these commands would wait
   * forever.
   */
  readonly #served = new WeakSet<Arguments>();

  constructor(server: SystemClient) {
    this.#server = server;
  }

  /** Whether a command may use the cache now. If not, the libraries are read, and then `resume` is called. */
  isReadyFor(command: Arguments, resume: () => void): boolean {
    const leftMs = this.#leaseUntilMs - this.#server.clock.nowMs();
    if (leftMs <= 0) {
      if (this.#served.has(command)) return true;
      this.#waiting.set(command, resume);
    }
    if (leftMs < FUNCTION_LEASE_MS / 2 && !this.#isReading) this.#read();
    return leftMs > 0;
  }

  /** The error reply if the libraries could not be read. */
  get error(): string | undefined {
    return this.#failure;
  }

  get libraries(): readonly FunctionLibrary[] {
    return this.#catalog.libraries;
  }

  get indexes(): readonly SearchIndex[] {
    return this.#catalog.indexes ?? [];
  }

  /** The library that has registered a function. */
  find(name: Uint8Array): Script | undefined {
    if (name.length > FUNCTION_NAME_BYTES_MAX) return undefined;
    const entry = this.#byFunction.get(fromUtf8(name).toLowerCase());
    if (entry !== undefined) entry.script ??= scriptOf(Buffer.from(entry.library.code, "latin1"));
    return entry?.script;
  }

  /**
   * Ends the lease, because the libraries are changing. A read that is in flight may return the old
   * libraries, so counting the revocation keeps that read from renewing the lease.
   */
  revoke(): ClientResponse {
    this.#leaseUntilMs = Number.NEGATIVE_INFINITY;
    this.#revocations++;
    return { kind: "boolean", value: true };
  }

  #read(): void {
    const { clock, handler, info } = this.#server;
    const { version } = this.#catalog;
    const request: ClientRequest = {
      kind: "readFunctions",
      node: info.node,
      version,
      forwarded: false,
      caller: SERVER,
    };
    let attempt = { startMs: 0, revocations: 0, commands: [] as Arguments[] };
    this.#isReading = true;
    askSystemGroup(
      this.#server,
      (sink) => {
        attempt = {
          startMs: clock.nowMs(),
          revocations: this.#revocations,
          commands: [...this.#waiting.keys()],
        };
        handler.execute(request, sink, 0, "forward");
      },
      (response) => {
        this.#isReading = false;
        this.#failure = response.kind === "error" ? errorText(response) : undefined;
        if (response.kind === "value")
          this.#learn(functionCatalogSchema(decodeObject(response.value!), "functions"));
        // After a failure, keep the error for the length of a lease. Otherwise each command of a pipeline
        // would start another read of the libraries, and wait for that read to fail.
        if (this.#failure !== undefined) this.#leaseUntilMs = clock.nowMs() + FUNCTION_LEASE_MS;
        else if (attempt.revocations !== this.#revocations) this.#leaseUntilMs = Number.NEGATIVE_INFINITY;
        else this.#leaseUntilMs = attempt.startMs + FUNCTION_LEASE_MS;
        if (this.#failure === undefined) for (const command of attempt.commands) this.#served.add(command);
        const waiting = [...this.#waiting.values()];
        this.#waiting.clear();
        for (const resume of waiting) resume();
      },
    );
  }

  #learn(catalog: FunctionCatalog): void {
    this.#catalog = catalog;
    this.#byFunction = new Map();
    for (const library of catalog.libraries) {
      const entry = { library };
      for (const { name } of library.functions) this.#byFunction.set(name.toLowerCase(), entry);
    }
  }
}

const READERS: ReadonlySet<string> = new Set([
  "fcall",
  "fcall_ro",
  "function|list",
  "function|dump",
  "function|stats",
]);

/** Whether a command must wait until the node's `FunctionCache` is ready. */
export function readsFunctions({ name, row }: Command): boolean {
  return row.group === "scripting" && READERS.has(name);
}
