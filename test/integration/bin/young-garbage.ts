/**
 * Test program: allocates long-lived objects and then garbage at the same allocation site, and prints by how many MB
 * the garbage grew the old generation.
 */
import { getHeapSpaceStatistics } from 'node:v8';
import { runUntilStopped } from '../../../bin/cli/run.js';

const oldMb = () =>
  (getHeapSpaceStatistics().find((one) => one.space_name === 'old_space')?.space_used_size ?? 0) / 1e6;
const allocate = (count: number) => Array.from({ length: count }, (_, id) => ({ id, other: id }));

function measure(): void {
  const kept = Array.from({ length: 2000 }, () => allocate(1000));
  let grown = 0;
  for (let round = 0; round < 5000; round++) {
    const before = oldMb();
    allocate(1000);
    // Skip the first rounds, in which the long-lived objects are still being promoted.
    if (round >= 2000) grown += Math.max(0, oldMb() - before);
  }
  process.stdout.write(JSON.stringify({ kept: kept.length, grown }));
}

void runUntilStopped(async () => ({
  stop: async () => {},
  done: new Promise<void>((resolve) => setImmediate(() => resolve(measure()))),
}));
