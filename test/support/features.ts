import { type Features, featuresAt, THIS_PROGRAM } from "../../protocol/features.ts";

/** For components that a test builds without a node. */
export const FEATURES: Features = featuresAt(() => THIS_PROGRAM.featureLevel);
