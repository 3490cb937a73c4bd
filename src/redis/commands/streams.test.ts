import { describeLikeRedis } from "../../../test/support/server/random/like-redis.ts";
import { streamPipelines } from "../../../test/support/server/random/streams.ts";

describeLikeRedis("streams", streamPipelines());
