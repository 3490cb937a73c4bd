import {
  collectionPipelines,
  HASH_SHAPES,
  LIST_SHAPES,
  SET_SHAPES,
} from "../../../test/support/server/random/collections.ts";
import { describeLikeRedis } from "../../../test/support/server/random/like-redis.ts";

describeLikeRedis("hashes", collectionPipelines("hash", HASH_SHAPES));
describeLikeRedis("lists", collectionPipelines("list", LIST_SHAPES));
describeLikeRedis("sets", collectionPipelines("set", SET_SHAPES));
