import { expect, it, onTestFinished } from 'vitest';
import type { StoredToolOrDataBundle } from '../../../../../node/network/bundles/held.js';
import { createDrainCommandHandler } from '../../../../../node/network/drain/command.js';
import type { ToolOrDataBundleOfferResponse } from '../../../../../protocol/calls/bundles.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  createSmallDrainFixture,
  HOUR_MS,
} from '../../../../fixtures/node/network/drain/fixture.js';

const MINUTE_MS = 60_000;
const GENOME: StoredToolOrDataBundle = {
  id: 'genome',
  name: 'data:all_fasta/g1',
  bytes: 1000,
  manifestBytes: 1,
  isCode: false,
  state: 'ready',
  signatures: [],
  files: [],
};

/** Returns a member's response at the given number of minutes into the drain, or undefined if it does not respond. */
type Member = (minutes: number) => ToolOrDataBundleOfferResponse | undefined;

const response = (state: 'held' | 'wanted', receivedBytes = 0) => ({
  bundles: [{ id: GENOME.id, state }],
  receivedBytes,
});
const fetchesFor =
  (total: number): Member =>
  (minutes) =>
    minutes < total ? response('wanted', minutes) : response('held');

/** Drains with a deadline of two hours. `minutes` is the simulated time until the first account moved. */
async function drain(members: Record<string, Member>) {
  const fixture = await createSmallDrainFixture();
  const { clock } = fixture;
  const startedAt = clock.monotonic();
  const elapsed = () => (clock.monotonic() - startedAt) / MINUTE_MS;
  const list = () =>
    Object.keys(members).map((peer) => ({
      peer,
      institution: peer,
      addresses: [],
      isServing: true,
      isConnected: true,
    }));
  fixture.deadlineMs = 2 * HOUR_MS;
  fixture.bundles = {
    held: { all: () => [GENOME] },
    peers: { list },
    discovery: {
      async offer(_bundles, _mode, recipients) {
        const responses = new Map<string, ToolOrDataBundleOfferResponse>();
        for (const { peer } of recipients) {
          const given = members[peer]?.(elapsed());
          if (given) responses.set(peer, given);
        }
        return responses;
      },
    },
  };
  const node = await fixture.start({});
  onTestFinished(() => node.stop());
  const command = createDrainCommandHandler({
    drain: node.drain,
    leaving: () => node.leaving,
    receiptPath: 'receipt.txt',
  });
  const result = command({}, () => {}, new AbortController().signal);
  await advanceClockUntil(clock, () => fixture.coordinator.calls.some((call) => call.startsWith('rehome')), 1000);
  return { minutes: Math.floor(elapsed()), ...((await advanceUntilSettled(clock, result)) as object) };
}

it('does not hand over accounts until every subscriber has the bundle', async () => {
  expect(await drain({ Lyon: fetchesFor(1), Oslo: fetchesFor(25) })).toMatchObject({
    minutes: 25,
    safe: true,
    bundlesNotTaken: [],
  });
});

it('does not wait for a bundle that a serving member already has', async () => {
  expect(await drain({ Lyon: fetchesFor(0), Oslo: fetchesFor(25) })).toMatchObject({ minutes: 0, bundlesNotTaken: [] });
});

it('waits for a subscriber that missed the first offer', async () => {
  const Oslo: Member = (minutes) => (minutes < 0.3 ? undefined : fetchesFor(3)(minutes));
  expect(await drain({ Oslo })).toMatchObject({ minutes: 3, bundlesNotTaken: [] });
});

it.each<[string, number, Member]>([
  ['is too slow', 30, fetchesFor(100)],
  ['makes no progress', 20, () => response('wanted')],
  ['dies', 2, (minutes) => (minutes < 2 ? response('wanted') : undefined)],
])('stops waiting for a subscriber that %s after %i minutes, and reports the bundle', async (_what, minutes, Oslo) => {
  expect(await drain({ Oslo })).toMatchObject({
    minutes,
    safe: true,
    bundlesNotTaken: [{ name: GENOME.name, wantedBy: ['Oslo'] }],
    text: expect.arrayContaining([expect.stringContaining('Oslo had not finished fetching it')]),
  });
});
