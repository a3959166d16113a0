/** The process of DuckDB: it takes one request, answers, and is killed. See engine.ts. */
import { systemClock } from '../../runtime/clock.js';
import type { EngineAnswer, EngineRequest } from './engine-messages.js';
import { workOn } from './engine-work.js';

/** What Node and the library take before any work. */
const BASE_MB = 256;
const LOOK_EVERY_MS = 20;

const die = () => process.kill(process.pid, 'SIGKILL');
let isAnswered = false;

function answer(message: EngineAnswer): void {
  if (!isAnswered) process.send?.(message);
  isAnswered = true;
}

// Nobody is left to end a query whose parent was killed.
process.once('disconnect', die);
process.once('message', (request: EngineRequest) => {
  // DuckDB's own limit does not count everything, for example not the texts and lists that functions make.
  systemClock.every(LOOK_EVERY_MS, () => {
    if (process.memoryUsage.rss() > (request.memoryMb + BASE_MB) * 2 ** 20) {
      answer({ refusal: { code: 'too-big', reason: '' } });
    }
  });
  void workOn(request).then(answer);
});
