/**
 * Follows the subscriptions and MONITOR of one Redis connection, in order to tell its messages from its
 * replies.
 */
import type { RespCommand } from "../../../protocol/resp/resp.ts";
import { type BytesReply, Push } from "../../../protocol/resp/resp-reply.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { nameOf } from "./command-names.ts";

/** The name of a command, which is also the first item of its confirmations. */
const SUBSCRIPTION = /^([ps]?)(un)?subscribe$/;
const MONITOR_LINE = /^\d+\.\d{6} \[/;

export class PromptSubscriptions {
  /** Channels, patterns and shard channels, by the letter before "subscribe". */
  readonly #names: Readonly<Record<string, Set<string>>> = { "": new Set(), p: new Set(), s: new Set() };
  #isMonitoring = false;
  /** The command that waits for its reply. */
  #pending = "";
  #confirmationsLeft = 0;
  #hasPushes = true;

  static isChangedBy(args: RespCommand): boolean {
    return SUBSCRIPTION.test(nameOf(args));
  }

  get mode(): "subscribed" | "monitoring" | undefined {
    if (this.#isMonitoring) return "monitoring";
    return this.#isSubscribed() ? "subscribed" : undefined;
  }

  /**
   * Notes a command before it is sent. A node confirms each name, and an unsubscription without names at
   * least once.
   */
  expect(args: RespCommand): void {
    this.#pending = nameOf(args);
    const [, letter] = SUBSCRIPTION.exec(this.#pending) ?? [];
    this.#confirmationsLeft = letter === undefined ? 0 : args.length - 1 || this.#names[letter]!.size || 1;
  }

  /** `lastConfirmation`: a message that also completes the pending command. */
  classify(reply: BytesReply): "reply" | "message" | "lastConfirmation" {
    const isMonitorLine = typeof reply === "string" && MONITOR_LINE.test(reply);
    if (isMonitorLine && (this.#isMonitoring || this.#pending === "monitor")) return "message";
    const [first, name] = Array.isArray(reply) ? reply : [];
    const kind = first instanceof Uint8Array ? nameOf([first]) : "";
    const isSubscribed = this.#isSubscribed();
    // The first confirmation shows the protocol. In RESP2, the only other array that a subscriber can receive
    // is the reply to PING.
    if (this.#confirmationsLeft > 0 && !isSubscribed) this.#hasPushes = reply instanceof Push;
    const isResp2Push =
      !this.#hasPushes && (isSubscribed || this.#confirmationsLeft > 0) && !["", "pong"].includes(kind);
    if (!(reply instanceof Push || isResp2Push)) {
      if (this.#pending === "monitor" && reply === "OK") this.#isMonitoring = true;
      if (this.#pending === "hello" && Array.isArray(reply)) this.#hasPushes = false;
      this.#confirmationsLeft = 0;
      return "reply";
    }
    const [, letter, un] = SUBSCRIPTION.exec(kind) ?? [];
    if (letter === undefined) return "message";
    if (name instanceof Uint8Array)
      this.#names[letter]![un === undefined ? "add" : "delete"](nameOfBytes(name));
    return kind === this.#pending && --this.#confirmationsLeft === 0 ? "lastConfirmation" : "message";
  }

  #isSubscribed(): boolean {
    return Object.values(this.#names).some(({ size }) => size > 0);
  }
}
