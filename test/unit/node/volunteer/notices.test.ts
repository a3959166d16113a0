import { expect, it } from 'vitest';
import { OwnerNotices } from '../../../../node/volunteer/notices.js';
import { createLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('shows log lines as sentences, a full disk once, and the notices from before its subscriber', () => {
  const shown: string[] = [];
  const notices = new OwnerNotices({ clock: new ManualClock(), write: () => {} }, { folder: '/v', isVerbose: false });
  const logger = createLogger({ level: 'warn', name: 'test', output: { write: (line) => notices.showLogLine(line) } });
  notices.show('Early.');
  notices.subscribe((text) => shown.push(text));
  logger.warn({ err: new Error('ENOSPC: no space left on device, write') }, 'failed to execute run');
  logger.error({ err: new Error('IO error: 3.log: No space left on device') }, 'failed to commit');
  logger.warn({ err: new Error('It is busy.') }, 'failed to remove a run folder');
  expect(shown).toEqual([
    'Early.',
    'The disk with /v is full. Free some space on it, and work continues by itself.',
    'Warning: failed to remove a run folder (It is busy).',
  ]);
});
