/**
 * The arguments that may exceed `VALUE_BYTES_MAX`: strings, hash values and list elements, and what a script
 * or a payload may pass on as such. Members, fields, stream entries, documents and messages may not.
 */

type IsLarge = (index: number, count: number) => boolean;

const ANY: IsLarge = () => true;
/** The arguments end with pairs of a name and a value. */
const PAIRS: IsLarge = (index, count) => (count - index) % 2 === 1;
const OF_SCRIPT: IsLarge = (index) => index > 2;

const commands = (names: string, isLarge: IsLarge): [string, IsLarge][] =>
  names.split(",").map((name) => [name, isLarge]);

const COMMANDS: ReadonlyMap<string, IsLarge> = new Map([
  ...commands("set,put,setnx,setex,psetex,getset,mset,msetnx,msetex,append,setrange", ANY),
  ...commands("cas,cad,delex,delifeq,restore,copy in", ANY),
  ...commands("lpush,rpush,lpushx,rpushx,lset,linsert,lrem,lpos", ANY),
  ...commands("hset,hmset,hsetnx,hsetex", PAIRS),
  ...commands("eval,evalsha,eval_ro,evalsha_ro,fcall,fcall_ro", OF_SCRIPT),
]);

export function mayBeLarge(command: string, index: number, count: number): boolean {
  return COMMANDS.get(command)?.(index, count) === true;
}
