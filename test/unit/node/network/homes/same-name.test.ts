import { expect, it } from 'vitest';
import { UnreachableNodeItemDetector } from '../../../../../node/network/homes/waiting-ids.js';
import type { AccountView } from '../../../../../protocol/account/records.js';
import { DomainError } from '../../../../../protocol/runtime/errors.js';

it.each([
  ['Uppsala', 'but the other Uppsala node is unavailable'],
  ['Freiburg', 'but Uppsala is unavailable'],
])('a node of %s says where a stranded item is', async (domain, expected) => {
  const detector = new UnreachableNodeItemDetector({
    self: 'self',
    log: {},
    waiting: { of: () => [{ name: 'Uppsala', changes: 1, things: undefined }] },
    peers: { domain, status: () => undefined, nameOf: () => 'Uppsala' },
    member: () => 'crashed',
  });
  const missing = new DomainError('test/missing', { kind: 'not-found', say: '', mend: '' }, { id: '0123456789abcdef' });
  const view = { account: 'a', get: () => undefined } as unknown as AccountView;
  expect(((await detector.explain(missing, view)) as Error).message).toContain(expected);
});
