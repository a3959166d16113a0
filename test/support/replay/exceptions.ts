/**
 * The differences from the last release that the replays of requests, tool runs and unfinished jobs accept. An exception
 * fails its replay if one of its changes does not occur.
 */
import type { ChangeSelector } from './changes.js';

export type ReplayException = ChangeSelector & {
  reason: 'a leak was closed' | 'the old result was wrong' | 'the changelog lists it with its upgrade step';
};

export const REPLAY_EXCEPTIONS: ReplayException[] = [];
