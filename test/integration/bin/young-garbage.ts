/** Makes objects that stay, then garbage at the same place, and prints how many MB the old generation has grown by the garbage. */
import { getHeapSpaceStatistics } from 'node:v8';
import { runUntilStopped } from '../../../bin/cli/run.js';

const oldMb = () =>
  (getHeapSpaceStatistics().find((one) => one.space_name === 'old_space')?.space_used_size ?? 0) / 1e6;
const made = (count: number) => Array.from({ length: count }, (_, id) => ({ id, other: id }));

function measure(): void {
  const kept = Array.from({ length: 2000 }, () => made(1000));
  let grown = 0;
  for (let round = 0; round < 5000; round++) {
    const before = oldMb();
    made(1000);
    // The first rounds still move what is kept.
    if (round >= 2000) grown += Math.max(0, oldMb() - before);
  }
  process.stdout.write(JSON.stringify({ kept: kept.length, grown }));
}

void runUntilStopped(async () => ({
  stop: async () => {},
  done: new Promise<void>((resolve) => setImmediate(() => resolve(measure()))),
}));
