import { collectionPipelines } from "../../../test/support/server/random/collections.ts";
import { GEO_SHAPES } from "../../../test/support/server/random/geo.ts";
import { describeLikeRedis } from "../../../test/support/server/random/like-redis.ts";

describeLikeRedis("positions", collectionPipelines("geo", GEO_SHAPES));
