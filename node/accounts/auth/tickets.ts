/**
 * Redeems the single-use sign-in tickets with which the coordinator redirects browsers to this node. A ticket's id is
 * persisted before the sign-in, so a crash cannot allow a replay. Ids are dropped once their tickets expire.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../../protocol/runtime/store/store.js';
import { trustErrors } from '../../../protocol/trust/errors.js';
import { type SignInTicket, verifySignInTicket } from '../../../protocol/trust/ticket.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../../protocol/wire/limits.js';
import { accountErrors } from '../errors.js';

const NS = 'ticket.spent';
/** Maximum number of used tickets tracked. Tickets last a minute, so reaching this limit indicates a fault. */
const REMEMBERED_MAX = 100_000;

export class SignInTicketRedeemer implements LifecycleService {
  /** Maps the id of each used ticket to its expiry time, including the allowance for clock skew. */
  private readonly spent = new Map<string, number>();

  constructor(
    private readonly deps: {
      store: Pick<KeyValueStore, 'commit' | 'iterate'>;
      clock: Clock;
      /** This node's PeerId. */
      peerId: string;
      /** Returns the PeerId of the coordinator whose tickets are accepted. Undefined on a standalone node. */
      coordinator: () => string | undefined;
    },
  ) {}

  async start(): Promise<void> {
    for await (const [id, bytes] of this.deps.store.iterate(NS)) {
      this.spent.set(id, Number(Buffer.from(bytes).toString('utf8')));
    }
    await this.deps.store.commit(this.forgetOld());
  }

  /**
   * Redeems a ticket. It must be unused, unexpired, issued for this node and bound to the browser's nonce.
   * @throws `trust/ticket-refused`, `accounts/busy`, store errors
   */
  async accept(token: string, nonce: string | undefined): Promise<SignInTicket> {
    const { clock, peerId, coordinator, store } = this.deps;
    const ticket = verifySignInTicket(token, {
      issuedBy: (signer) => signer === coordinator(),
      node: peerId,
      nonce,
      now: clock.now(),
    });
    // Require a nonce, because a ticket without one would work in any browser that it was sent to.
    if (ticket.nonceHash === null) throw trustErrors('ticket-refused', { reason: 'it is not bound to a browser' });
    if (this.spent.has(ticket.id)) throw trustErrors('ticket-refused', { reason: 'it has already been used' });
    const old = this.forgetOld();
    if (this.spent.size >= REMEMBERED_MAX) throw accountErrors('busy');
    const validUntil = ticket.expiresAt + REGISTRATION_CLOCK_SKEW_MS_MAX;
    // Mark the ticket as used before the first await, so that only one of two concurrent requests succeeds.
    this.spent.set(ticket.id, validUntil);
    await store.commit([...old, { ns: NS, key: ticket.id, value: String(validUntil) }]);
    return ticket;
  }

  private forgetOld(): KeyValueWriteOp[] {
    const now = this.deps.clock.now();
    const ops: KeyValueWriteOp[] = [];
    for (const [id, validUntil] of this.spent) {
      if (validUntil > now) continue;
      this.spent.delete(id);
      ops.push({ ns: NS, key: id, delete: true });
    }
    return ops;
  }
}
