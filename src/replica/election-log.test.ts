import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { GROUPS, Hosts, type Member } from "../../test/support/replica/hosts.ts";
import { initialConfiguration } from "../raft/configuration.ts";

const CAMPAIGN = "this node has no leader for a group, and campaigns";
const LEADER = "this node has become the leader of a group";
const STEPPED_DOWN = "this node has stepped down as the leader of a group";
const FOLLOWER = "this node follows the leader of a group";

const line = (message: string, term: number, details = {}): string =>
  `${message} ${JSON.stringify({ group: 1, term, ...details })}`;

/** Removes the member's lines, and returns those about group 1. */
const takeLines = ({ log }: Member): string[] =>
  log.lines.splice(0).filter((text) => text.includes('"group":1,'));

/** Returns a cluster in which `n2` leads group 1 in term 1. */
async function start(): Promise<Hosts> {
  const hosts = new Hosts(3);
  await hosts.leaderOf(1);
  await hosts.pass(100);
  return hosts;
}

test("each node logs its part in an election, and nothing while the leader stays", async () => {
  const hosts = await start();
  expect(takeLines(hosts.of("n2"))).toEqual([line(CAMPAIGN, 0), line(LEADER, 1)]);
  expect(takeLines(hosts.of("n1"))).toEqual([line(FOLLOWER, 1, { leader: "n2" })]);
  await hosts.pass(20_000);
  hosts.of("n2").put(1, "k", "v");
  await hosts.pass(1000);
  expect([takeLines(hosts.of("n1")), takeLines(hosts.of("n2"))]).toEqual([[], []]);
});

test("a leader that is cut off logs why it steps down, one campaign, and its new leader", async () => {
  const hosts = await start();
  const n2 = hosts.of("n2");
  takeLines(n2);
  hosts.prefers = [nodeId("n1")];
  hosts.passes = ({ from, to }) => from !== n2.id && to !== n2.id;
  await hosts.pass(60_000);
  const reason = "it has not heard from a majority";
  expect(takeLines(n2)).toEqual([line(STEPPED_DOWN, 1, { reason }), line(CAMPAIGN, 1)]);
  hosts.passes = () => true;
  const { id: leader, host } = await hosts.leaderOf(1);
  await hosts.pass(50);
  expect(takeLines(n2)).toEqual([line(FOLLOWER, host.replicas[1]!.term, { leader })]);
});

test("a leader that hands over logs the new term and its successor", async () => {
  const hosts = await start();
  const [n1, n2] = [hosts.of("n1"), hosts.of("n2")];
  takeLines(n2);
  n2.host.replicas[1]!.transferLeadership(n1.id);
  await hosts.pass(100);
  expect(takeLines(n2)).toEqual([
    line(STEPPED_DOWN, 2, { reason: "a new term has begun" }),
    line(FOLLOWER, 2, { leader: "n1" }),
  ]);
});

async function electMany(count: number) {
  const hosts = new Hosts(1, undefined, (member) => {
    const members = initialConfiguration([member.id]);
    for (let group = GROUPS; group < count; group++) member.host.add(member.build(group, members));
  });
  const member = hosts.of("n1");
  await hosts.clock.until(() => member.leads().length === count);
  await hosts.pass(100);
  expect(member.log.lines).toHaveLength(20);
  return { hosts, member };
}

test("the elections of many groups give 20 lines, and later the number of the others", async () => {
  const { hosts, member } = await electMany(200);
  await hosts.pass(30_000);
  expect(member.log.lines.slice(20)).toEqual([`${LEADER} {"omitted":180}`]);
});

test("a node that stops logs the number of omitted lines at once", async () => {
  const { hosts, member } = await electMany(30);
  await Promise.all([member.host.stop(), hosts.pass(100)]);
  expect(member.log.lines.slice(20)).toEqual([`${LEADER} {"omitted":10}`]);
});

test("a leader logs once to whom it transfers its leadership, and why", async () => {
  const hosts = await start();
  const n2 = hosts.of("n2");
  takeLines(n2);
  hosts.prefers = [nodeId("n3")];
  await hosts.pass(5000);
  expect(takeLines(n2)).toEqual([
    line("this node transfers the leadership of a group", 1, { to: "n3", motive: "balance" }),
    line(STEPPED_DOWN, 2, { reason: "a new term has begun" }),
    line(FOLLOWER, 2, { leader: "n3" }),
  ]);
});
