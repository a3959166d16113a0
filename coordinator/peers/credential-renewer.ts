/** Renews the credentials of registered nodes. The member list distributes each new credential to all nodes. */
import type { Clock } from '../../protocol/runtime/clock.js';
import { issueMemberCredential } from '../../protocol/trust/credential.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';

/** If the system clock has jumped forward by more than this since a node registered, its credential is not renewed. */
const DATE_JUMP_MS = 5000;

export interface RenewableRegistration {
  peer: string;
  channel: { abort(reason: Error): void };
  /** Wall-clock time minus monotonic time at registration, used to detect a jump of the system clock. */
  dateOffsetMs: number;
}

export class CredentialRenewer {
  constructor(private readonly deps: { members: NodeMembershipList; signer: Signer; clock: Clock }) {}

  /** Returns a new credential if the peer's is due for renewal. */
  async renewIfDue(peer: string): Promise<string | undefined> {
    const { members, clock, signer } = this.deps;
    const member = members.get(peer);
    if (member === undefined) return undefined;
    if (members.standing(member.credential, clock.now()).state === 'fresh') return undefined;
    const { token } = issueMemberCredential(signer, member.credential, clock.now());
    await members.merge([token]);
    return token;
  }

  /** A stream can outlive a credential. Renews only one, because each renewal is sent to every member. */
  async renewNext(registrations: readonly RenewableRegistration[]): Promise<void> {
    const { clock } = this.deps;
    const due = registrations.find(({ peer }) => this.isDue(peer));
    if (due === undefined) return;
    // A credential dated in the future would lock the node out. After a clock jump, force a new registration, which
    // compares the clocks.
    if (clock.now() - clock.monotonic() - due.dateOffsetMs > DATE_JUMP_MS)
      due.channel.abort(new Error('the system clock jumped forward'));
    else await this.renewIfDue(due.peer);
  }

  private isDue(peer: string): boolean {
    const { members, clock } = this.deps;
    const member = members.get(peer);
    return member !== undefined && members.standing(member.credential, clock.now()).state === 'renew';
  }
}
