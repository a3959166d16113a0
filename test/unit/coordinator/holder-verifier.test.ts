import { expect, it, onTestFinished, vi } from 'vitest';
import { HolderCopyVerifier } from '../../../coordinator/drains/holder-verifier.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';

it('queries a holder for many accounts concurrently without a listener leak warning', async () => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  const queries = { held: async () => new Set<string>(), checkChunk: async () => {}, vector: async () => ({}) };
  const verifier = new HolderCopyVerifier({ queries, clock: systemClock, random: systemRandom, log: silentLogger });
  const accounts = Array.from({ length: 40 }, (_, index) => ({ kind: 'account' as const, id: `${index}`, bytes: 0 }));
  const holder = { peerId: 'peer', name: 'Lyon', domain: 'Lyon', storeId: 'store' };
  const { holders } = await verifier.ask(accounts, 1, [holder], new AbortController().signal);
  expect(holders).toEqual([holder]);
  expect(warn).not.toHaveBeenCalled();
});
