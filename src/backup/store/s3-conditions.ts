import type { Job } from "../../migration/job.ts";

/**
 * What a service has shown about conditional writes. A condition is a method and a header, because a service
 * may support only some.
 */
export class S3Conditions {
  readonly #job: Job;
  readonly #accepted = new Set<string>();
  #areSupported = true;

  constructor(job: Job) {
    this.#job = job;
  }

  get areSupported(): boolean {
    return this.#areSupported;
  }

  noteAccepted(condition: string): void {
    this.#accepted.add(condition);
  }

  wasAccepted(condition: string): boolean {
    return this.#accepted.has(condition);
  }

  turnOff(refusal: string): void {
    if (!this.#areSupported) return;
    this.#areSupported = false;
    this.#job.warn(
      `warning: the service refuses conditional writes (${refusal}); stop one backup --follow before you start another`,
    );
  }
}
