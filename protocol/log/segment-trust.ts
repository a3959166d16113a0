/** Implements the log's lease checks and head signatures with signed tokens. */

import type { SegmentKey } from '../account/entry.js';
import type { Signer } from '../trust/identity.js';
import { checkInstitutionLease, isInstitutionLog } from '../trust/institution.js';
import { signToken, verifySignedToken } from '../trust/signed.js';
import { checkSegmentLease } from '../trust/temporary-home-lease.js';
import { accountLogErrors } from './errors.js';
import { segmentHeadSchema } from './segment.js';
import type { SegmentAuthenticator } from './trust.js';

const HEAD = 'head';

export interface SegmentAuthenticatorDeps {
  signer: Signer;
  /** PeerId of the network's coordinator; undefined while this process belongs to no network. */
  coordinator: () => string | undefined;
  /** Returns the node that created the account, if known. Epoch 0 entries from any other node are rejected. */
  origin?: (account: string) => string | undefined;
}

export function createSegmentAuthenticator({
  signer,
  coordinator,
  origin,
}: SegmentAuthenticatorDeps): SegmentAuthenticator {
  return {
    self: signer.peerId,
    signHead: ({ account, epoch, writer, seq, hash }) => signToken(signer, HEAD, { account, epoch, writer, seq, hash }),
    openHead: (token) => verifySignedToken(token, HEAD, segmentHeadSchema),
    checkLease(token: string, key: SegmentKey) {
      const { lease, standIn } = checkSegmentLease(token, { coordinator: coordinator() });
      if (lease.account !== key.account || lease.epoch !== key.epoch) {
        throw accountLogErrors('wrong-lease', { account: key.account, epoch: key.epoch });
      }
      if (isInstitutionLog(key.account)) {
        checkInstitutionLease(lease, { coordinator: coordinator() });
        return { node: lease.node };
      }
      const creator = lease.epoch === 0 ? origin?.(lease.account) : undefined;
      if (creator !== undefined && creator !== lease.node)
        throw accountLogErrors('other-origin', { account: lease.account });
      return standIn === undefined ? { node: lease.node } : { node: standIn, isGuest: true };
    },
  };
}
