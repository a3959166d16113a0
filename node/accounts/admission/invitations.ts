/**
 * Invitations to register with one address. An invitation is signed and needs no storage. It serves once, because the
 * address is then taken.
 */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { signToken, verifySignedToken } from '../../../protocol/trust/signed.js';
import { accountErrors } from '../errors.js';

export const INVITATION_PATH = '/user/invitation';
export const INVITATION_DAYS = 14;
const KIND = 'user-invitation';

const content = z.object({ email: z.string().max(255), until: z.number() });

export interface UserInvitationsDeps {
  signer: Signer;
  clock: Pick<Clock, 'now'>;
  /** Whether another node belongs to this institution. */
  isOwnNode: (peerId: string) => boolean;
}

export class UserInvitations {
  constructor(private readonly deps: UserInvitationsDeps) {}

  issue(email: string): string {
    return signToken(this.deps.signer, KIND, { email, until: this.deps.clock.now() + INVITATION_DAYS * 86_400_000 });
  }

  /**
   * Returns the invited address.
   * @throws `accounts/bad-invitation`
   */
  open(token: string): string {
    const { signer: self, clock, isOwnNode } = this.deps;
    try {
      const { payload, signer } = verifySignedToken(token, KIND, content);
      if ((signer === self.peerId || isOwnNode(signer)) && payload.until > clock.now()) return payload.email;
    } catch (error) {
      if (!isDomainError(error)) throw error;
    }
    throw accountErrors('bad-invitation');
  }
}
