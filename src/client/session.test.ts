import { expect, test } from "bun:test";
import { NO_SESSION } from "../../protocol/messages.ts";
import { testSeed } from "../../test/support/seed.ts";
import { seededRandom } from "../lib/prng.ts";
import { BOOLEAN } from "./answers.ts";
import { PendingClientRequest } from "./pending-request.ts";
import { ShardSession } from "./session.ts";

const write = (): PendingClientRequest =>
  new PendingClientRequest(
    { kind: "delete", stamp: NO_SESSION, key: new Uint8Array() },
    BOOLEAN,
    { slot: 0 },
    () => undefined,
    () => undefined,
  );
const stampOf = (pending: PendingClientRequest) => (pending.request as { stamp: typeof NO_SESSION }).stamp;

function opened(window: number) {
  const admitted: PendingClientRequest[] = [];
  let openings = 0;
  const session = new ShardSession(0, window, {
    openSession: () => void openings++,
    admitted: (pending) => void admitted.push(pending),
  });
  const first = write();
  expect(session.admit(first)).toBe(false);
  session.opened(7);
  expect(admitted).toEqual([first]);
  return { session, admitted, first, openings: () => openings };
}

test("many writes at the same time open one session", () => {
  let openings = 0;
  const session = new ShardSession(0, 8, { openSession: () => void openings++, admitted: () => undefined });
  for (let i = 0; i < 5; i++) expect(session.admit(write())).toBe(false);
  expect(openings).toBe(1);
});

test("a number is acknowledged only when all below it are answered", () => {
  const { session, first } = opened(16);
  const [second, third] = [write(), write()];
  session.admit(second);
  session.admit(third);
  session.finished(third);
  session.finished(first);
  const fourth = write();
  session.admit(fourth);
  expect(stampOf(fourth)).toEqual({ session: 7, sequence: 4, acknowledgedBelow: 2 });
  session.finished(second);
  const fifth = write();
  session.admit(fifth);
  expect(stampOf(fifth)).toEqual({ session: 7, sequence: 5, acknowledgedBelow: 4 });
});

test("a write that ends before it is stamped takes no number", () => {
  const { session, admitted, first } = opened(1);
  const [gone, next] = [write(), write()];
  expect(session.admit(gone)).toBe(false);
  expect(session.admit(next)).toBe(false);
  gone.settled = true;
  session.finished(gone);
  session.finished(first);
  expect(admitted).toEqual([first, next]);
  expect(stampOf(next).sequence).toBe(2);
});

test("an answer to an old session does not affect the new one", () => {
  const { session, first } = opened(4);
  session.expired(7);
  const second = write();
  expect(session.admit(second)).toBe(false);
  session.opened(8);
  session.finished(first);
  session.expired(7);
  const third = write();
  session.admit(third);
  expect(stampOf(third)).toEqual({ session: 8, sequence: 2, acknowledgedBelow: 1 });
});

test("numbers are dense, within the window, and acknowledged only when answered, in any order of answers", () => {
  const seed = testSeed("session");
  const random = seededRandom(seed);
  const { session, admitted, first } = opened(16);
  const answered = new Set<number>();
  const waitingAnswer = [first];
  let sequences = 1;
  for (let step = 0; step < 5000; step++) {
    const pending = write();
    if (session.admit(pending)) waitingAnswer.push(pending);
    admitted.length = 0;
    for (let n = random.below(3); n > 0 && waitingAnswer.length > 0; n--) {
      const [done] = waitingAnswer.splice(random.below(waitingAnswer.length), 1);
      answered.add(stampOf(done!).sequence);
      session.finished(done!);
    }
    waitingAnswer.push(...admitted);
    for (const { request } of [...admitted, pending].map((c) => ({ request: stampOf(c) }))) {
      if (request.session === 0) continue;
      sequences = Math.max(sequences, request.sequence);
      expect(request.sequence - request.acknowledgedBelow).toBeLessThan(16);
      for (let s = Math.max(1, request.acknowledgedBelow - 20); s < request.acknowledgedBelow; s++) {
        expect(answered.has(s)).toBe(true);
      }
    }
  }
  const given = new Set([...answered, ...waitingAnswer.map((pending) => stampOf(pending).sequence)]);
  expect(given.size).toBe(sequences);
});

test("a blocked write that fills the window keeps its stamp, and later writes get a new session", () => {
  const { session, admitted, first, openings } = opened(2);
  const [second, third] = [write(), write()];
  session.admit(second);
  session.finished(second);
  expect([session.admit(third), openings()]).toEqual([false, 1]);
  session.blocked(first);
  expect(openings()).toBe(2);
  session.opened(8);
  expect(admitted.map(stampOf)).toEqual([
    { session: 7, sequence: 1, acknowledgedBelow: 1 },
    { session: 8, sequence: 1, acknowledgedBelow: 1 },
  ]);
});
