/** Implements the log's lease checks and head signatures with signed tokens. */

import type { AccountLogSegmentKey } from '../account/entry.js';
import type { Signer } from '../trust/identity.js';
import { assertValidInstitutionLogLease, isRoleGroupQuotaLogId } from '../trust/institution.js';
import { signToken, verifySignedToken } from '../trust/signed.js';
import { verifyLogSegmentLease } from '../trust/temporary-home-lease.js';
import { accountLogErrors } from './errors.js';
import { accountLogSegmentHeadSchema } from './segment.js';
import type { AccountLogSegmentAuthenticator } from './trust.js';

const HEAD = 'head';

export interface LogSegmentAuthenticatorDeps {
  signer: Signer;
  /** PeerId of the network's coordinator; undefined while this process belongs to no network. */
  coordinator: () => string | undefined;
  /** Returns the node that created the account, if known. Epoch 0 entries from any other node are rejected. */
  origin: ((account: string) => string | undefined) | undefined;
}

export function createLogSegmentAuthenticator({
  signer,
  coordinator,
  origin,
}: LogSegmentAuthenticatorDeps): AccountLogSegmentAuthenticator {
  return {
    self: signer.peerId,
    signHead: ({ account, epoch, writer, seq, hash }) => signToken(signer, HEAD, { account, epoch, writer, seq, hash }),
    openHead: (token) => verifySignedToken(token, HEAD, accountLogSegmentHeadSchema),
    checkLease(token: string, key: AccountLogSegmentKey) {
      const { lease, standIn } = verifyLogSegmentLease(token, { coordinator: coordinator() });
      if (lease.account !== key.account || lease.epoch !== key.epoch) {
        throw accountLogErrors('wrong-lease', { account: key.account, epoch: key.epoch });
      }
      if (isRoleGroupQuotaLogId(key.account)) {
        assertValidInstitutionLogLease(lease, { coordinator: coordinator() });
        return { node: lease.node };
      }
      const creator = lease.epoch === 0 ? origin?.(lease.account) : undefined;
      if (creator !== undefined && creator !== lease.node)
        throw accountLogErrors('other-origin', { account: lease.account });
      return standIn === undefined ? { node: lease.node } : { node: standIn, isGuest: true };
    },
  };
}
