/**
 * Gives each test process its own block of loopback addresses. A restarted node listens on its former port again, which
 * a test in another process could otherwise have taken, or could still be dialling.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';

/** The lower blocks are left to the demo and the benchmarks. */
const FIRST_BLOCK = 10;
const BLOCKS = 240;

/** Claims a block with an abstract socket, which is unique on the machine and disappears with its process. */
async function claimBlock(): Promise<number> {
  for (let attempt = 0; attempt < BLOCKS; attempt += 1) {
    const block = FIRST_BLOCK + ((process.pid + attempt) % BLOCKS);
    try {
      await once(createServer().listen(`\0galaxy-loopback-block-${block}`).unref(), 'listening');
      return block;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    }
  }
  throw new Error(`all ${BLOCKS} blocks of loopback addresses are in use by other test processes`);
}

// A worker reruns this module before each test file, and keeps its block.
if (process.platform === 'linux') process.env.GALAXY_LOOPBACK_BLOCK ??= String(await claimBlock());
