/** Tests the audit log's size limits, deduplication and attribution of events to actors. */
import { expect, it, vi } from 'vitest';
import { AUDIT_DEDUP_WINDOW_MS, AuditLog } from '../../../../node/accounts/audit-log.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { MemoryStore } from '../../../support/memory-store.js';

async function open(store = new MemoryStore(), eventsMax = 3) {
  const clock = { now: () => 0 };
  const log = { ...silentLogger, error: vi.fn() };
  const audit = new AuditLog({ store, clock, log }, { eventsMax });
  await audit.start();
  const numbers = async (query = {}) => (await audit.find({ limit: 100, ...query })).map(({ seq }) => seq);
  return { audit, store, clock, log, numbers };
}

it('limits each event type separately, and applies a lower limit after a restart', async () => {
  const { audit, store, numbers } = await open();
  await audit.record({ type: 'sign-in' });
  for (let n = 0; n < 9; n++) await audit.record({ type: 'sign-in-failed' });
  expect(await numbers()).toEqual([10, 9, 8, 1]);
  expect(await numbers({ beforeSeq: 10, limit: 2 })).toEqual([9, 8]);
  const restarted = await open(store, 1);
  await restarted.audit.record({ type: 'admin' });
  expect(await restarted.numbers()).toEqual([11, 10, 1]);
});

it('deduplicates identical reads for an hour', async () => {
  const { audit, clock, numbers } = await open();
  const read = (actor: string) => audit.record({ type: 'read', actor, owner: 'o', kind: 'dataset', id: 'd' });
  await Promise.all([read('a'), read('a'), read('b')]);
  clock.now = () => AUDIT_DEDUP_WINDOW_MS;
  await read('a');
  expect(await numbers({ id: 'a' })).toEqual([3, 1]);
  expect(await numbers({ since: AUDIT_DEDUP_WINDOW_MS })).toEqual([3]);
});

it('tracks the actors of concurrent operations separately, and clears each when its operation finishes', async () => {
  const { audit } = await open();
  const work = (actor: string) =>
    audit.withActor({ actor }, async (end) => {
      await yieldToEventLoop();
      await audit.record({ type: 'permission', owner: actor });
      end();
      await audit.record({ type: 'account' });
    });
  await Promise.all([work('a'), work('b')]);
  const events = await audit.find({ limit: 9 });
  expect(events).toHaveLength(4);
  expect(events.filter(({ actor, owner }) => actor !== owner)).toEqual([]);
});

it('writes an event to the process log if the store fails', async () => {
  const { audit, store, log } = await open();
  vi.spyOn(store, 'commit').mockRejectedValue(new Error('disk full'));
  await audit.record({ type: 'sign-in', actor: 'a' });
  expect(log.error.mock.calls).toMatchObject([[{ record: { actor: 'a' } }, 'failed to store an audit event']]);
});
