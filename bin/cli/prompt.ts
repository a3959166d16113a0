/**
 * Prompts for confirmations and passwords. Passwords are never accepted as arguments, which every user of the machine
 * can see.
 */

import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { systemClock } from '../../protocol/runtime/clock.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { raceWithAbortSignal, startDeadline } from '../../protocol/runtime/waiting/deadline.js';

const promptErrors = defineErrors('prompt', {
  'no-terminal': {
    kind: 'bad-request',
    say: 'Cannot prompt for the password without a terminal.',
    mend: 'Use --password-stdin and pipe the password to the command.',
  },
  cancelled: {
    kind: 'bad-request',
    say: 'No password was given; nothing was changed.',
    mend: 'Run the command again.',
  },
  unconfirmed: {
    kind: 'bad-request',
    say: 'The command was not confirmed; nothing was changed.',
    mend: 'Answer "y" in a terminal, or add --yes.',
  },
  mismatch: { kind: 'bad-request', say: 'The passwords do not match.', mend: 'Run the command again.' },
  empty: { kind: 'bad-request', say: 'The password is empty.', mend: 'Run the command again.' },
});

const OFFER_TIMEOUT_MS = 120_000;

export async function promptPassword(options: { fromStdin: boolean; confirm: boolean }): Promise<string> {
  const password = options.fromStdin ? await readFirstLine() : await promptHidden('Password: ');
  if (password === '') throw promptErrors('empty');
  if (!options.fromStdin && options.confirm && (await promptHidden('Again: ')) !== password)
    throw promptErrors('mismatch');
  return password;
}

/**
 * Prompts for a yes/no confirmation.
 * @throws `prompt/unconfirmed` if the user declines or there is no terminal
 */
export async function promptConfirmation(question: string, signal: AbortSignal): Promise<void> {
  if (!process.stdin.isTTY || !(await promptYesOrNo(question, signal))) throw promptErrors('unconfirmed');
}

/**
 * Asks whether the user accepts an offer that the command can do without. A script must not hang at it, so the answer is
 * no without a terminal, with --json or --yes, and after two minutes.
 */
export async function promptOffer(
  question: string,
  flags: { json?: boolean | undefined; yes?: boolean | undefined },
  signal?: AbortSignal,
): Promise<boolean> {
  if (!process.stdin.isTTY || !process.stderr.isTTY || flags.json || flags.yes) return false;
  const limit = startDeadline(systemClock, OFFER_TIMEOUT_MS, signal);
  try {
    return await promptYesOrNo(question, limit.signal);
  } catch (error) {
    if (signal?.aborted || !limit.signal.aborted) throw error;
    process.stderr.write('\nThere was no answer, which counts as no.\n');
    return false;
  } finally {
    limit.cancel();
  }
}

async function promptYesOrNo(question: string, signal: AbortSignal): Promise<boolean> {
  process.stderr.write(`${question} [y/N] `);
  return /^\s*y(?:es)?\s*$/i.test(await raceWithAbortSignal(readFirstLine(), signal));
}

async function readFirstLine(): Promise<string> {
  const reader = createInterface({ input: process.stdin });
  for await (const line of reader) {
    reader.close();
    return line;
  }
  return '';
}

/** Reads a line from the terminal without showing it. */
export function promptHidden(question: string): Promise<string> {
  if (!process.stdin.isTTY) return Promise.reject(promptErrors('no-terminal'));
  process.stderr.write(question);
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const reader = createInterface({ input: process.stdin, output: nowhere, terminal: true });
  return new Promise((resolve, reject) => {
    // While readline controls the terminal, Ctrl+C arrives as a key press instead of a signal.
    const end = (settle: () => void) => {
      reader.removeAllListeners('close');
      reader.close();
      process.stderr.write('\n');
      settle();
    };
    reader.once('SIGINT', () => end(() => reject(promptErrors('cancelled'))));
    reader.once('close', () => end(() => reject(promptErrors('cancelled'))));
    reader.question('', (answer) => end(() => resolve(answer)));
  });
}
