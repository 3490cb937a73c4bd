import { describeLikePeer } from "../../../test/support/server/random/like-redis.ts";
import {
  conditionPipelines,
  lastEntryPipelines,
  valkeyPipelines,
} from "../../../test/support/server/random/newer-commands.ts";

describeLikePeer("Redis 8.8", "conditions", conditionPipelines);
describeLikePeer("Valkey 9.1", "conditions", valkeyPipelines);
describeLikePeer("Redis 8.8", "the last entries of streams", lastEntryPipelines);
