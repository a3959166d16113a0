import { describe, expect, it, vi } from 'vitest';
import { ReplicateAllDataDrainStep } from '../../../../node/network/drain/data.js';
import { ObtainReceiptDrainStep } from '../../../../node/network/drain/receipt.js';
import { TemporaryHomeNodeService } from '../../../../node/network/failover/temporary-home.js';
import { MovedAccountLogForwarder } from '../../../../node/network/homes/moved-account-forwarder.js';
import { accountLogErrors } from '../../../../protocol/log/errors.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { openPlacementGuards } from '../../../support/placement-guards.js';

const { signal } = new AbortController();

describe.each([
  ['a fork', accountLogErrors('chain-broken', { segment: 'segment', seq: 2 }), true],
  ['a refusal that may end', accountLogErrors('untrusted', { segment: 'segment', reason: 'not yet' }), false],
])('an offer that meets %s', (_what, refusal, isFinal) => {
  const offerAccount = () => Promise.reject(refusal);
  const createDeps = () => ({
    clock: new ManualClock(),
    logger: { info: silentLogger.info.bind(silentLogger), error: vi.fn() },
  });
  const times = Number(isFinal);

  it(`${isFinal ? 'ends' : 'does not end'} the return of a failed-over account`, async () => {
    const deps = createDeps();
    const guests = { owed: new Map(), isOpen: () => false, current: () => undefined, forget: vi.fn() };
    const parts = { guests, signer: { peerId: 'self' }, courier: { offerAccount }, work: { release: async () => {} } };
    await new TemporaryHomeNodeService({ ...deps, ...parts } as never).handBack('ada', 'home', signal).catch(() => {});
    expect(guests.forget).toHaveBeenCalledTimes(times);
    expect(deps.logger.error).toHaveBeenCalledTimes(times);
  });

  it(`${isFinal ? 'ends' : 'does not end'} the transfer to a new home`, async () => {
    const leases = { given: vi.fn() };
    const forwarder = new MovedAccountLogForwarder({ ...createDeps(), leases, offerAccount } as never);
    expect(await forwarder.give('ada', 2, 'home')).toBe(isFinal);
    expect(leases.given).toHaveBeenCalledTimes(times);
  });

  it('gives a drain the true reason why the account is not safe', async () => {
    const deps = createDeps();
    const holder = { peer: 'other', domain: 'Lyon', kind: 'node', serving: true, connected: true };
    const parts = {
      offerAccount,
      blobRules: (await openPlacementGuards()).blobRules,
      blobs: { damaged: () => [], async *listDamaged() {}, async *list() {} },
      ledger: { find: async () => new Map(), track: async () => {}, onChange: () => () => {} },
      holders: { list: () => [holder], onChange: () => () => {} },
      copies: { setPaused: () => {}, recount: () => {} },
    };
    const data = new ReplicateAllDataDrainStep({ ...deps, ...parts } as never, { copies: 1 } as never);
    const missing = { objects: 1, bytes: 0, first: [{ kind: 'account', id: 'ada', reason: 'too few copies' }] };
    const compare = async () => ({ state: 'unsafe', checked: missing, total: missing, missing });
    const receipt = new ObtainReceiptDrainStep({ handover: { compare }, inventory: { root: 'root' }, data } as never);
    const context = { signal, report: () => {}, unsafe: vi.fn() };
    for (const step of [receipt, data, receipt]) await step.run(context as never);
    expect(context.unsafe.mock.lastCall?.[0].first[0].reason).toMatch(isFinal ? /another version/ : /too few copies/);
  });
});
