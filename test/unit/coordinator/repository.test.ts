import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { StandaloneLeases } from '../../../node/accounts/local-leases.js';
import { accountDirectoryCalls } from '../../../protocol/calls/directory.js';
import { AccountLogExchangeClient } from '../../../protocol/log/exchange-client.js';
import { createLogSegmentAuthenticator } from '../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../protocol/log/store-account-log.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { openStore } from '../../../protocol/runtime/store/store.js';
import { callPeer } from '../../../protocol/wire/rpc.js';
import { joinPeer, startCoordinator, type TestCoordinator, type TestPeer } from '../../fixtures/coordinator/support.js';
import { historyCreated } from '../../fixtures/protocol/log/fixture.js';
import { HANG_MS } from '../../support/deadlines.js';
import { isNeverErased } from '../../support/open-guards.js';

const ACCOUNT = '00000000000000b7';
const HASH = '$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHRzb21lc2FsdA$RdescudvJCsgt3ub+b4dWRWJTmaaJObG';

let folder: string;
let coordinator: TestCoordinator;
const stops: (() => Promise<void>)[] = [];

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'galaxy-repository-'));
  coordinator = await startCoordinator(join(folder, 'coordinator'));
});

afterEach(async () => {
  for (const stop of stops.splice(0).reverse()) await stop();
  await coordinator.stop();
  await rm(folder, { recursive: true, force: true });
});

/**
 * Creates a member that writes to the account under a self-issued lease, and can push its entries to the repository.
 */
async function writer(name: string): Promise<{ peer: TestPeer; push: () => Promise<number> }> {
  const peer = await joinPeer(coordinator, { name });
  const store = await openStore(join(folder, name));
  stops.push(
    () => store.close(),
    () => peer.host.stop(),
  );
  const shared = { store, clock: systemClock, random: systemRandom, log: silentLogger };
  const leases = new StandaloneLeases({ signer: peer.key, clock: systemClock });
  const trust = createLogSegmentAuthenticator({
    signer: peer.key,
    coordinator: () => coordinator.key.peerId,
    origin: undefined,
  });
  const log = await openAccountLog(
    { ...shared, leases, trust, secrets: undefined, releaseGate: undefined, isErased: isNeverErased },
    { folder },
  );
  await log.append(ACCOUNT, () => [historyCreated()]);
  const exchange = new AccountLogExchangeClient({ host: peer.host, log, mayStore: undefined });
  const push = async () => {
    const run = await log.read({ account: ACCOUNT, epoch: 0, writer: log.writer }, 1, 10_000);
    if (run === undefined) throw new Error('nothing was written');
    const what = { writer: log.writer, after: 0, through: 1, runs: [run] };
    return (await exchange.push(coordinator.key.peerId, what, AbortSignal.timeout(HANG_MS))).position;
  };
  return { peer, push };
}

it('accepts epoch 0 entries only from the node that claimed the account', async () => {
  const [uppsala, freiburg] = [await writer('Uppsala'), await writer('Freiburg')];
  const claim = { account: ACCOUNT, email: 'user@example.org', username: 'user', passwordHash: HASH };
  await callPeer(uppsala.peer.host, coordinator.key.peerId, accountDirectoryCalls.claim, claim);
  await expect(freiburg.push()).rejects.toMatchObject({ code: 'log/untrusted' });
  expect(await uppsala.push()).toBe(1);
});

it('accepts entries for an account that is not claimed yet, so that the journal is not blocked', async () => {
  expect(await (await writer('Uppsala')).push()).toBe(1);
});
