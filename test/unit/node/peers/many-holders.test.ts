/** Tests fetching a large blob from several holders, from `MissingBlobHolderFinder` down to the streams. */

import { afterEach, expect, it } from 'vitest';
import { MissingBlobHolderFinder } from '../../../../node/network/replication/blob-finder.js';
import type { ReplicaHolderList } from '../../../../node/network/replication/holders.js';
import { ReplicationTransport } from '../../../../node/peers/replication-channels.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { BackgroundTasks } from '../../../../protocol/runtime/lifecycle.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { generateTestBytes, MiB, putTestBlob, readStreamToBuffer } from '../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture } from '../../../fixtures/protocol/blobs/transfer-fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { openTransferGuards } from '../../../support/placement-guards.js';

/** A clock that never advances, so that no hedged request or timeout can help the fetch. */
const clock = new ManualClock();
const net = new TransferFixture(clock);

afterEach(() => net.remove());

it('a large blob is fetched from all its holders in parallel, and a stalled holder does not block it', async () => {
  const bytes = generateTestBytes(13 * MiB);
  const names = ['slow', 'b', 'c'];
  const { host, blobs } = await net.node('here');
  let id = '';
  const sending = new Set<string>();
  let onAllSending = () => {};
  const together = new Promise<void>((resolve) => {
    onAllSending = resolve;
  });
  for (const name of names) {
    id = (await putTestBlob((await net.node(name)).blobs, bytes, MiB)).blob;
    // Block chunks until every holder is sending one, and block those of the slow holder forever.
    net.network.onTheWire(name, 'here', async (packet) => {
      if (packet.length < 10_000) return packet;
      if (sending.add(name).size === names.length) onAllSending();
      await (name === 'slow' ? new Promise(() => {}) : together);
      return packet;
    });
  }
  const lane = new ReplicationTransport({
    ...(await openTransferGuards()),
    ...{
      blobs,
      clock,
      log,
      accountLog: {} as AccountLog,
      mayStore: async () => undefined,
      repository: 'absent repository',
      isLarge: () => true,
    },
    host: { ...host, findProviders: async function* () {} },
    likelyHolders: () => names.map((peer) => ({ peer })),
  });
  const background = new BackgroundTasks({ log });
  await new Promise<void>((resolve) => {
    const finder: MissingBlobHolderFinder = new MissingBlobHolderFinder(
      {
        ...{ blobs, lane, clock, random, logger: log, background, isWanted: () => true },
        ledger: { confirmBlobs: async () => {} },
        holders: { list: () => [] } as unknown as ReplicaHolderList,
        allowance: { fetchInMs: () => 0, chargeFetch: () => () => {} },
        onFound: () => (blobs.has(id) ? resolve() : find()),
      },
      { fetchDeadlineMs: 60_000 },
    );
    const find = () => {
      finder.find(id);
      finder.step();
    };
    find();
  });
  expect(Buffer.compare(await readStreamToBuffer(blobs.read(id)), bytes)).toBe(0);
  await lane.stop();
  await background.stop();
});
