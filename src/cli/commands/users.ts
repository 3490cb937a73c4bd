/** The commands for users, and for tokens with which nodes join. */
import { fromUtf8 } from "../../lib/bytes.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { type Action, type Command, type CommandContext, type Options, UsageError } from "../command.ts";
import { decodePassword } from "../password-file.ts";
import { textReply } from "../reply.ts";

const ACTIONS = ["set", "list", "delete"] as const;

export const USER_COMMANDS: readonly Command[] = [
  {
    name: "user",
    arguments: [
      { syntax: "<action>", summary: "set, list or delete", choices: ACTIONS },
      { syntax: "[name]", summary: "the name of the user, for the actions set and delete" },
      {
        syntax: "[rules...]",
        summary: "with set, the permissions of the user, in the syntax of Redis' ACL SETUSER",
      },
    ],
    options: [
      {
        flags: "--new-password",
        summary: "with set, ask for a password that replaces all others, and enable the user",
      },
      { flags: "--add-password", summary: "like --new-password, but the old passwords stay valid" },
    ],
    summary: "create, change, list or delete users",
    details: [
      "Examples of rules are ~app:* (keys), %R~app:* (keys, read-only), &news:*",
      "(channels), +@read, +get, -@dangerous, keyspace=orders, on, off and reset. A",
      "later rule overrides an earlier one. Put -- before rules that begin with a dash.",
      "Without a terminal, the command reads the new password from standard input.",
    ],
    examples: [
      "user set admin --new-password allkeys allchannels +@all",
      "user set app --new-password -- ~app:* +@all -@dangerous",
      "user list",
      "user delete app",
    ],
    takesKeys: false,
    plan: planUser,
  },
  {
    name: "token",
    arguments: [{ syntax: "<action>", summary: "create", choices: ["create"] }],
    options: [],
    summary: "create a token that lets one node join",
    details: [
      "A token is valid for one hour, and for one node. Save the token in a file, and",
      "start the new node with --join-token-file.",
    ],
    examples: ["token create"],
    takesKeys: false,
    plan: ([action]) => {
      if (fromUtf8(action!) !== "create") throw new UsageError("token has only the action create.");
      return async ({ client }) => {
        const token = await client.createToken();
        return textReply(true, token, { token });
      };
    },
  },
];

function planUser(args: readonly Uint8Array[], options: Options): Action {
  const [action, name, ...rules] = args.map((argument) => fromUtf8(argument));
  if (!ACTIONS.some((known) => known === action)) {
    throw new UsageError(`user has no action "${action}": it must be one of ${ACTIONS.join(", ")}.`);
  }
  const replaces = options.newPassword !== undefined;
  const hasPassword = replaces || options.addPassword !== undefined;
  const flag = replaces ? "--new-password" : "--add-password";
  if (replaces && options.addPassword !== undefined)
    throw new UsageError("--new-password and --add-password exclude each other.");
  if (hasPassword && action !== "set") throw new UsageError(`user ${action} takes no ${flag}.`);
  if (hasPassword && rules.some((rule) => /^nopass$/i.test(rule)))
    throw new UsageError(`${flag} and the rule nopass exclude each other.`);
  if (action === "list") {
    if (name !== undefined) throw new UsageError("user list takes no name.");
    return async ({ client }) => {
      const users = await client.listUsers();
      return textReply(true, users.map(escapeControls).join("\n"), { users });
    };
  }
  if (name === undefined) throw new UsageError(`user ${action} needs the name of a user.`);
  if (action === "delete") {
    if (rules.length > 0) throw new UsageError("user delete takes only a name.");
    return async ({ client }) => {
      const isDeleted = await client.deleteUser(name);
      const text = isDeleted ? `deleted ${name}` : `there is no user ${name}`;
      return textReply(isDeleted, escapeControls(text), { deleted: isDeleted });
    };
  }
  if (rules.some((rule) => /(^|\s)[<>]/.test(rule))) {
    throw new UsageError(
      "others can read arguments: use --new-password instead of a rule with the password.",
    );
  }
  return async (context) => {
    const password = hasPassword ? await newPassword(name, context) : undefined;
    const verb = (await isNewUser(name, context)) ? "created" : "changed";
    const all = replaces ? ["resetpass", ...rules] : rules;
    await context.client.setUser(name, password === undefined ? all : withPassword(all, password));
    return textReply(true, `${verb} ${escapeControls(name)}`, { changed: true });
  };
}

/** Adds `on` and the password after the resets that would undo them. */
function withPassword(rules: readonly string[], password: string): readonly string[] {
  const after = (reset: RegExp): number => rules.findLastIndex((rule) => reset.test(rule)) + 1;
  return rules.toSpliced(after(/^reset(pass)?$/i), 0, `>${password}`).toSpliced(after(/^reset$/i), 0, "on");
}

/** `false` also if the client may not list users. */
function isNewUser(name: string, { client }: CommandContext): Promise<boolean> {
  return client.listUsers().then(
    (lines) => !lines.some((line) => line.startsWith(`user ${name} `)),
    () => false,
  );
}

async function newPassword(name: string, { askSecret, readInput }: CommandContext): Promise<string> {
  if (askSecret === undefined) {
    const input = readInput === undefined ? "" : decodePassword(await readInput());
    if (input === "") throw new UsageError("the new password is missing: give it on standard input.");
    if (input.includes("\ufffd")) throw new UsageError("the new password is not valid UTF-8.");
    return input;
  }
  const password = await askSecret(`new password of ${name}: `);
  if (password === "") throw new UsageError("the password must not be empty.");
  if ((await askSecret("the same again: ")) !== password) throw new UsageError("the two passwords differ.");
  return password;
}
