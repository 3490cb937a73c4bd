import { collectionPipelines } from "../../../test/support/server/random/collections.ts";
import { describeLikeRedis } from "../../../test/support/server/random/like-redis.ts";
import { LEX_SHAPES, SORTED_SET_SHAPES } from "../../../test/support/server/random/sorted-sets.ts";

describeLikeRedis("sorted sets", collectionPipelines("zset", SORTED_SET_SHAPES));
describeLikeRedis("sorted sets with equal scores", collectionPipelines("lex", LEX_SHAPES));
