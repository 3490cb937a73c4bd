/**
 * The arguments that may exceed `VALUE_BYTES_MAX`: strings, hash values, list elements and JSON text, and
 * what a script or a payload may pass on as such. Members, fields, stream entries and messages may not.
 */

type IsLarge = (index: number, count: number) => boolean;

const ANY: IsLarge = () => true;
/** The arguments end with pairs of a name and a value. */
const PAIRS: IsLarge = (index, count) => (count - index) % 2 === 1;
/** The arguments follow a script and its number of keys, or a key and a path. */
const AFTER_SECOND: IsLarge = (index) => index > 2;

const commands = (names: string, isLarge: IsLarge): [string, IsLarge][] =>
  names.split(",").map((name) => [name, isLarge]);

const COMMANDS: ReadonlyMap<string, IsLarge> = new Map([
  ...commands("set,put,setnx,setex,psetex,getset,mset,msetnx,msetex,append,setrange", ANY),
  ...commands("cas,cad,delex,delifeq,restore,copy in", ANY),
  ...commands("lpush,rpush,lpushx,rpushx,lset,linsert,lrem,lpos", ANY),
  ...commands("hset,hmset,hsetnx,hsetex", PAIRS),
  ...commands("eval,evalsha,eval_ro,evalsha_ro,fcall,fcall_ro", AFTER_SECOND),
  ...commands("json.set,json.merge,json.arrappend,json.arrinsert,json.arrindex", AFTER_SECOND),
  ...commands("json.mset", (index) => index % 3 === 0),
  ...commands("json.strappend", (index, count) => index === count - 1),
]);

export function mayBeLarge(command: string, index: number, count: number): boolean {
  return COMMANDS.get(command)?.(index, count) === true;
}
