/**
 * Invitations to register with one address. An invitation is signed, so no node stores the address. Only the node that
 * has issued it accepts it, because only that node knows whether it was used.
 */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../../protocol/runtime/store/store.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { signToken, verifySignedToken } from '../../../protocol/trust/signed.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { accountErrors } from '../errors.js';

export const INVITATION_PATH = '/user/invitation';
export const INVITATION_DAYS = 14;
const KIND = 'user-invitation';
const NS = NODE_DATABASE_NAMESPACES.usedInvitations;

const invitationSchema = z.object({ id: z.string().max(32), email: z.string().max(255), until: z.number() });
export type Invitation = z.output<typeof invitationSchema>;

export interface UserInvitationsDeps {
  signer: Signer;
  clock: Pick<Clock, 'now'>;
  random: Random;
  store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'>;
}

export class UserInvitations {
  constructor(private readonly deps: UserInvitationsDeps) {}

  issue(email: string): string {
    const { signer, clock, random } = this.deps;
    const until = clock.now() + INVITATION_DAYS * 86_400_000;
    return signToken(signer, KIND, { id: randomHex(random, 8), email, until });
  }

  /** @throws `accounts/bad-invitation`, `accounts/used-invitation` */
  async open(token: string): Promise<Invitation> {
    const invitation = this.verify(token);
    if (invitation === undefined) throw accountErrors('bad-invitation');
    if ((await this.deps.store.get(NS, keyOf(invitation))) !== undefined) throw accountErrors('used-invitation');
    return invitation;
  }

  /** Ends an invitation. Otherwise it would work again once its account has another address, or is erased. */
  async markUsed(invitation: Invitation): Promise<void> {
    const { store, clock } = this.deps;
    const ops: KeyValueWriteOp[] = [{ ns: NS, key: keyOf(invitation), value: '1' }];
    for await (const [key] of store.iterate(NS, { lt: keyOf({ id: '', until: clock.now() }) }))
      ops.push({ ns: NS, key, delete: true });
    await store.commit(ops);
  }

  private verify(token: string): Invitation | undefined {
    const { signer: self, clock } = this.deps;
    try {
      const { payload, signer } = verifySignedToken(token, KIND, invitationSchema);
      return signer === self.peerId && payload.until > clock.now() ? payload : undefined;
    } catch (error) {
      if (!isDomainError(error)) throw error;
      return undefined;
    }
  }
}

/** Sorts by expiry. */
function keyOf({ id, until }: Omit<Invitation, 'email'>): string {
  return `${String(until).padStart(15, '0')}/${id}`;
}
