/** Replays the requests of the last two releases, whose steps include those of all earlier ones. */
import { describeRequestReplays } from '../fixtures/request-replays.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';

describeRequestReplays(RECORDED_RELEASES.slice(-2));
