/**
 * The variant `compiled` of the long tests sets this variable. Nodes in their own processes read it
 * themselves.
 */
export const FORCED_COMPILATION =
  process.env.FLOTILLA_NODE_COMPILE_SCRIPTS === "always" ? "always" : undefined;
