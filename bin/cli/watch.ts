/** Implements `--watch`, which refreshes a command's output every second until Ctrl+C. */
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { printResult } from './options.js';

const POLL_INTERVAL_MS = 1000;
const UNAVAILABLE_CODES = new Set(['control/not-running', 'control/starting', 'control/broken', 'control/silent']);

/**
 * Polls a server and prints each response. After the first response, an unavailable server is reported and retried, so
 * that watching continues across a restart.
 */
export async function pollAndPrint<T extends object>(
  flags: { json?: boolean },
  query: () => Promise<T>,
  text: (response: T) => string[],
): Promise<never> {
  const show = (response: object, lines: () => string[]) => {
    const isScreen = process.stdout.isTTY && !flags.json;
    if (isScreen) process.stdout.write('\u001b[H\u001b[J');
    printResult(flags, response, lines);
  };
  for (let hasAnswered = false; ; await sleep(systemClock, POLL_INTERVAL_MS)) {
    try {
      const response = await query();
      hasAnswered = true;
      show(response, () => text(response));
    } catch (error) {
      if (!hasAnswered || !isDomainError(error) || !UNAVAILABLE_CODES.has(error.code)) throw error;
      show({ error: { code: error.code, message: error.message, mend: error.mend } }, () => [describeError(error)]);
    }
  }
}
