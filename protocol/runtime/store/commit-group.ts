/** Decides how long the store collects commits before it writes them as one synced batch. */
import { type Clock, yieldToEventLoop } from '../clock.js';

export const COMMIT_GROUP_LIMITS = { ms: 25, turns: 64 };

/**
 * Resolves after the first turn of the event loop that adds no commit. A burst of submissions or a push is handled in
 * consecutive turns, so that pages can overtake it, and on a fast disk each turn would otherwise pay for an fsync.
 * No timer is involved: a lone commit on an idle process waits for microseconds.
 */
export async function collectCommitGroup(clock: Pick<Clock, 'monotonic'>, countCommits: () => number): Promise<void> {
  const until = clock.monotonic() + COMMIT_GROUP_LIMITS.ms;
  for (let turn = 0; turn < COMMIT_GROUP_LIMITS.turns && clock.monotonic() < until; turn++) {
    const before = countCommits();
    await yieldToEventLoop();
    if (countCommits() === before) return;
  }
}
