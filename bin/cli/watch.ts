/** `--watch`: shows something again each second until Ctrl+C. */
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { printResult } from './options.js';

const EACH_MS = 1000;
const AWAY = new Set(['control/not-running', 'control/starting', 'control/broken', 'control/silent']);

/** A restart is what one watches for: once the process has answered, its absence is shown and waited out. */
export async function watch<T extends object>(
  flags: { json?: boolean },
  ask: () => Promise<T>,
  text: (answer: T) => string[],
): Promise<never> {
  const show = (answer: object, lines: () => string[]) => {
    const isScreen = process.stdout.isTTY && !flags.json;
    if (isScreen) process.stdout.write('\u001b[H\u001b[J');
    printResult(flags, answer, lines);
  };
  for (let hasAnswered = false; ; await sleep(systemClock, EACH_MS)) {
    try {
      const answer = await ask();
      hasAnswered = true;
      show(answer, () => text(answer));
    } catch (error) {
      if (!hasAnswered || !isDomainError(error) || !AWAY.has(error.code)) throw error;
      show({ error: { code: error.code, message: error.message, mend: error.mend } }, () => [describeError(error)]);
    }
  }
}
