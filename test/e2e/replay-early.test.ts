/** Replays the requests of the releases that replay.test.ts leaves out. */
import { describeRequestReplays } from '../fixtures/request-replays.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';

describeRequestReplays(RECORDED_RELEASES.slice(0, -2));
