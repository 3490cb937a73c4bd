import {
  collectionPipelines,
  HASH_SHAPES,
  LIST_SHAPES,
  SET_SHAPES,
} from "../../../test/support/server/random/collections.ts";
import { GEO_SHAPES } from "../../../test/support/server/random/geo.ts";
import { describeLikeRedis } from "../../../test/support/server/random/like-redis.ts";
import { SORT_SHAPES } from "../../../test/support/server/random/sort.ts";
import { LEX_SHAPES, SORTED_SET_SHAPES } from "../../../test/support/server/random/sorted-sets.ts";
import { streamPipelines } from "../../../test/support/server/random/streams.ts";

describeLikeRedis("hashes", collectionPipelines("hash", HASH_SHAPES));
describeLikeRedis("lists", collectionPipelines("list", LIST_SHAPES));
describeLikeRedis("sets", collectionPipelines("set", SET_SHAPES));
describeLikeRedis("sorted sets", collectionPipelines("zset", SORTED_SET_SHAPES));
describeLikeRedis("sorted sets with equal scores", collectionPipelines("lex", LEX_SHAPES));
describeLikeRedis("positions", collectionPipelines("geo", GEO_SHAPES));
describeLikeRedis("streams", streamPipelines());

const sortPipelines = collectionPipelines("sort", SORT_SHAPES);
// With ALPHA, Redis compares only up to a zero byte.
describeLikeRedis("SORT", (random) => sortPipelines(random).filter((command) => !command.includes("\0")));
