/** The coordinator's decisions on accounts with long logs: the order of their copies, and interim homes. */
import { expect, it } from 'vitest';
import type { AccountDirectoryEntry } from '../../../coordinator/directory/directory.js';
import { HomeNodeChoices } from '../../../coordinator/homes/choices.js';
import { AccountToolAndReferenceNeedsStore } from '../../../coordinator/homes/demands.js';
import { AccountLogCopier } from '../../../coordinator/homes/log-copies.js';
import { AccountMoveDecider } from '../../../coordinator/homes/moves.js';
import type { UserRoutingCandidateNode } from '../../../coordinator/members/routing.js';
import { AdvertisedToolsAndReferenceData, fingerprintToolOrReference } from '../../../protocol/account/catalog.js';
import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../../protocol/calls/handover.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { ManualClock } from '../../support/manual-clock.js';
import { MemoryStore } from '../../support/memory-store.js';

const entry = (account: string, more: Partial<AccountDirectoryEntry> = {}) =>
  ({ account, home: 'interim', epoch: 2, origin: 'preferred', ...more }) as AccountDirectoryEntry;

it('copies a log that somebody waits for ahead of those of idle users', async () => {
  const copier = new AccountLogCopier({
    // Only Anna's copy ever ends.
    copy: (_to, { account }, signal) =>
      account === 'anna'
        ? Promise.resolve({ fetched: 1, isWhole: true })
        : raceWithAbortSignal(new Promise<never>(() => {}), signal),
    logEntries: async () => LONG_ACCOUNT_LOG_ENTRIES_MIN,
    clock: new ManualClock(),
    log: silentLogger,
  });
  for (const account of [...'abcdefgh', 'anna'])
    expect(await copier.prepare(entry(account), 'preferred', { isIdle: true })).toBe(false);
  const queued = copier.latest(entry('anna'));
  expect(await copier.prepare(entry('anna'), 'preferred', { waitMs: 1000 })).toBe(true);
  await queued?.ended;
  expect([queued?.state, copier.latest(entry('anna'))?.state]).toEqual(['failed', 'copied']);
  await copier.stop();
});

it("does not cancel an operator's copy for a failback", async () => {
  const [started, finished] = [createDeferred(), createDeferred()];
  const copier = new AccountLogCopier({
    async copy(_to, _account, signal) {
      started.end();
      await raceWithAbortSignal(finished.ended, signal);
      return { fetched: 1, isWhole: true };
    },
    logEntries: async () => LONG_ACCOUNT_LOG_ENTRIES_MIN,
    clock: new ManualClock(),
    log: silentLogger,
  });
  const waiting = copier.prepare(entry('anna'), 'chosen', { waitMs: 1000 });
  await started.ended;
  expect(await copier.prepare(entry('anna'), 'preferred', { isIdle: true })).toBe(false);
  finished.end();
  await waiting;
  expect(copier.latest(entry('anna'))).toMatchObject({ to: 'chosen', state: 'copied' });
});

it('replaces a copy for which a cancelled drain no longer waits', async () => {
  const [clock, started] = [new ManualClock(), createDeferred()];
  const copier = new AccountLogCopier({
    copy(_to, _account, signal) {
      started.end();
      return raceWithAbortSignal(new Promise<never>(() => {}), signal);
    },
    logEntries: async () => LONG_ACCOUNT_LOG_ENTRIES_MIN,
    clock,
    log: silentLogger,
  });
  const pollAfter = async (ms: number) => {
    clock.advance(ms);
    await copier.prepare(entry('anna'), 'other', {});
    return copier.latest(entry('anna'))?.to;
  };
  const waiting = copier.prepare(entry('anna'), 'successor', { waitMs: 1000 });
  await started.ended;
  expect([await pollAfter(1100), await waiting, await pollAfter(60_000)]).toEqual(['successor', false, 'other']);
  await copier.stop();
});

it.each([
  { later: 'other', isApplied: false },
  { later: 'chosen', isApplied: true },
])('stops waiting for a copy only if a later choice names another node: %j', async ({ later, isApplied }) => {
  const [started, finished] = [createDeferred(), createDeferred()];
  const copier = new AccountLogCopier({
    async copy(_to, _account, signal) {
      started.end();
      await raceWithAbortSignal(finished.ended, signal);
      return { fetched: 1, isWhole: true };
    },
    logEntries: async () => LONG_ACCOUNT_LOG_ENTRIES_MIN,
    clock: new ManualClock(),
    log: silentLogger,
  });
  const choices = new HomeNodeChoices(copier);
  const command = choices.make('chosen', async (choice) => {
    choice.claim('anna');
    const prepare = () =>
      copier.prepare(entry('anna'), 'chosen', { waitMs: 1000, isWanted: () => !choice.isSuperseded('anna') });
    return [await prepare(), await prepare(), await choice.apply('anna', async () => {})];
  });
  await started.ended;
  await choices.make(later, async (choice) => choice.claim('anna'));
  expect(copier.latest(entry('anna'))?.state).toBe(isApplied ? 'copying' : undefined);
  if (isApplied) finished.end();
  expect(await command).toEqual([isApplied, isApplied, isApplied]);
});

// Each node has one tool, which is named after it.
it.each([
  { wanted: 'preferred', isPreferredBack: true, to: 'preferred' },
  { wanted: 'preferred', isPreferredBack: false, to: undefined },
  { wanted: 'chosen', isPreferredBack: false, to: 'chosen' },
  { wanted: 'unknown', isPreferredBack: false, to: undefined },
])('an interim home gives up an account at once only for a requested tool: %j', async (row) => {
  const clock = new ManualClock();
  const tool = (id: string) => ({ kind: 'tool', id, version: '1' }) as const;
  const load = { state: 'serving', routable: true, slots: 1, queued: 0, running: 0, assigned: 0 } as const;
  const nodes = ['interim', 'chosen'].map((name): UserRoutingCandidateNode => ({ ...load, peerId: name, name }));
  const decider = new AccountMoveDecider(
    {
      homes: {
        homecoming: () => (row.isPreferredBack ? { go: true, to: 'preferred', reason: '' } : { go: false, reason: '' }),
        candidates: async () => nodes,
        move: async (account, home) => ({ ...account, home }),
      },
      registry: { get: () => undefined },
      demands: new AccountToolAndReferenceNeedsStore({ store: new MemoryStore(), isErased: () => false, clock }),
      catalogs: {
        of: (peer) => AdvertisedToolsAndReferenceData.of([tool(peer)]),
        uniqueTo: () => expect.unreachable(),
      },
      clock,
    },
    { wellMs: 0, graceMs: 0 },
  );
  const account = entry('anna', { onward: { to: 'chosen', epoch: 2 } });
  const isMoving = await decider.requested(account, [fingerprintToolOrReference(tool(row.wanted))]);
  expect(isMoving ? (await decider.carryOut(account)).account.home : undefined).toBe(row.to);
});
