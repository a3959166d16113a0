/** Entry point of the DuckDB child process, which handles one request and is then killed. See engine.ts. */
import { systemClock } from '../../runtime/clock.js';
import type { DuckDbRequest, DuckDbResponse } from './engine-messages.js';
import { executeDuckDbRequest } from './engine-work.js';

/** Memory that Node.js and DuckDB use before doing any work. */
const BASE_MB = 256;
const MEMORY_POLL_MS = 20;

const die = () => process.kill(process.pid, 'SIGKILL');
let hasResponded = false;

function respond(message: DuckDbResponse): void {
  if (!hasResponded) process.send?.(message);
  hasResponded = true;
}

// Exit when the parent dies, since nothing else would stop the query.
process.once('disconnect', die);
process.once('message', (request: DuckDbRequest) => {
  // Enforce the memory limit here too, because DuckDB's own does not count strings and lists created by functions.
  systemClock.every(MEMORY_POLL_MS, () => {
    if (process.memoryUsage.rss() > (request.memoryMb + BASE_MB) * 2 ** 20) {
      respond({ refusal: { code: 'too-big', reason: '' } });
    }
  });
  void executeDuckDbRequest(request).then(respond);
});
