import { expect, it } from 'vitest';
import { DomainError } from '../../../../protocol/runtime/errors.js';

it.each([
  ['There is no file out.txt.', 'Failed: There is no file out.txt.'],
  ['it is missing', 'Failed: it is missing.'],
  ['my files/..', 'Failed: my files/...'],
])('a message does not repeat the full stop of a quoted sentence: %s', (reason, message) => {
  expect(new DomainError('a/b', { kind: 'internal', say: 'Failed: {reason}.', mend: '' }, { reason }).message).toBe(
    message,
  );
});
