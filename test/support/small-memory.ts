/**
 * Preloaded into a node, it makes the machine's memory appear as small as the limit that the JavaScript heap
 * is given.
 */
// An import would fix the named exports before the change.
require("node:os").totalmem = () => Number(process.env.BUN_JSC_forceRAMSize);
