import { describe, expect, it } from 'vitest';
import { SessionTokenService } from '../../../../../node/accounts/auth/session.js';
import { findNewestLeaseToken, isAccountLogGapFree } from '../../../../../node/network/failover/held-log.js';
import { createLogSegmentAuthenticator } from '../../../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../../../protocol/log/store-account-log.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { issueMemberCredential } from '../../../../../protocol/trust/credential.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { issueLease } from '../../../../../protocol/trust/lease.js';
import { issueTemporaryHomeLease } from '../../../../../protocol/trust/temporary-home-lease.js';
import {
  ACCOUNT,
  copyAccountLog,
  HISTORY,
  historyCreated,
  historyRenamed,
  manualClock,
  readMissingBatches,
} from '../../../../fixtures/protocol/log/fixture.js';
import { seededRandom } from '../../../../fixtures/protocol/wire/fixture.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { isNeverErased } from '../../../../support/open-guards.js';

const key = (digit: number) => NodeKey.fromSeed(new Uint8Array(32).fill(digit));
const [coordinator, home, temporaryHome, other] = await Promise.all([key(1), key(2), key(3), key(4)]);
const clock = manualClock();
const random = seededRandom();
const lease = issueLease(coordinator, { account: ACCOUNT, epoch: 7, node: home.peerId }, 0);

function credentialOf({ peerId }: NodeKey, signer = coordinator): string {
  return issueMemberCredential(signer, { network: 'lab', peerId, name: 'Lyon', nodeNumber: 2, location: null }, 0)
    .token;
}

const temporaryLease = (more = {}) =>
  issueTemporaryHomeLease(temporaryHome, { lease, credential: credentialOf(temporaryHome), ...more });

/** Opens an account log that writes under any given lease token without checking it, as a faulty member would. */
function openLog(signer: NodeKey, token = '') {
  const trust = createLogSegmentAuthenticator({ signer, coordinator: () => coordinator.peerId, origin: undefined });
  const leases = { current: (account: string) => ({ account, epoch: 7, token }) };
  return openAccountLog(
    {
      store: new MemoryStore(),
      clock,
      random,
      log: silentLogger,
      leases,
      trust,
      secrets: undefined,
      releaseGate: undefined,
      isErased: isNeverErased,
    },
    { folder: '' },
  );
}

describe('a segment written by a temporary home', () => {
  it('is merged by the home node, and lets a holder identify the home node and detect missing earlier segments', async () => {
    const [atHome, temporaryLog, holder] = await Promise.all([
      openLog(home, lease),
      openLog(temporaryHome, temporaryLease()),
      openLog(other),
    ]);
    await atHome.append(ACCOUNT, () => [historyCreated()]);
    await copyAccountLog(atHome, temporaryLog);
    await temporaryLog.append(ACCOUNT, () => [historyRenamed('renamed as a guest')]);
    for (const run of await readMissingBatches(temporaryLog, atHome, ACCOUNT)) await holder.receive(run);
    expect(await findNewestLeaseToken(holder, ACCOUNT, coordinator.peerId)).toBe(lease);
    expect(await isAccountLogGapFree(holder, ACCOUNT)).toBe(false);
    await copyAccountLog(holder, atHome);
    expect(await isAccountLogGapFree(atHome, ACCOUNT)).toBe(true);
    expect((await atHome.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('renamed as a guest');
  });

  const forged = issueLease(temporaryHome, { account: ACCOUNT, epoch: 7, node: home.peerId }, 0);
  it.each([
    ['a self-signed credential', { credential: credentialOf(temporaryHome, temporaryHome) }, historyCreated()],
    ["another member's credential", { credential: credentialOf(other) }, historyCreated()],
    ['a self-signed lease', { lease: forged }, historyCreated()],
    ['a new password', {}, { type: 'account.updated', payload: { id: ACCOUNT, passwordHash: 'x' } }],
    ['a renumbered item', {}, { type: 'item.hid', payload: { kind: 'dataset', id: HISTORY, hid: 3 } }],
  ])('is rejected with %s', async (_what, enclosed, draft) => {
    const [temporaryLog, holder] = await Promise.all([
      openLog(temporaryHome, temporaryLease(enclosed)),
      openLog(other),
    ]);
    await temporaryLog.append(ACCOUNT, () => [draft]);
    await expect(copyAccountLog(temporaryLog, holder)).rejects.toMatchObject({ code: 'log/untrusted' });
    expect(await holder.vector(ACCOUNT)).toEqual({});
  });
});

it('a session from a temporary home is valid at other members only around a coordinator outage', () => {
  const at = (signer: NodeKey, takesDetours: boolean, isMember = true) =>
    new SessionTokenService(
      {
        ...{ clock, random, signer },
        leases: { current: (account) => ({ account, epoch: 7, token: temporaryLease(), standIn: signer.peerId }) },
        trust: () => ({ issuers: [], coordinator: coordinator.peerId, admits: () => isMember, takesDetours }),
      },
      { sessionHours: 12 },
    );
  const { token } = at(temporaryHome, true).issue(ACCOUNT);
  expect(at(other, true).open(token)?.account).toBe(ACCOUNT);
  expect(at(other, false).open(token)).toBeUndefined();
  expect(at(other, true, false).open(token)).toBeUndefined();
});
