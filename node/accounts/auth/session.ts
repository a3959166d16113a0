/**
 * A sign-in as a signed token, which every process can check without asking anyone. Accepted are tokens of the issuers given
 * (the coordinator, this node), and of any member that attaches its lease for that very account. Admin rights are never in
 * it: they are a matter of each node.
 *
 * A token is honoured until it expires, its id is revoked (sign-out), or it was issued before the account's
 * `sessionsNotBefore` (a changed password).
 */
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import type { LeaseSource, WriteLease } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { type Opened, OpenedTokens } from '../../../protocol/trust/opened-tokens.js';
import { signToken } from '../../../protocol/trust/signed.js';
import { CLOCK_SKEW_MAX_MS } from '../../../protocol/wire/limits.js';

const KIND = 'session';
const HOUR_MS = 3_600_000;
/** For ever the longest: what a holder of a stolen token has at most. */
export const LIFE_MS_MAX = 12 * HOUR_MS;
/** A visitor has no other way back to what she made. */
export const VISITOR_LIFE_MS = 30 * 24 * HOUR_MS;

const sessionSchema = z.object({
  account: z.string().regex(/^[0-9a-f]{16}$/),
  id: z.string().regex(/^[0-9a-f]{16}$/),
  /** Milliseconds since 1970. */
  issuedAt: z.number().int().nonnegative(),
  expiresAt: z.number().int().nonnegative(),
  /** The account's `sessionsNotBefore` at sign-in. It proves that the session is the newer one, whatever the clocks said. */
  cutoff: z.number().int().nonnegative().optional(),
  /** What the client sends back with forms. */
  csrf: z.string().regex(/^[0-9a-f]{32}$/),
  /** The issuing node's lease for this account; absent when the issuer is trusted as such. */
  lease: z.string().max(2048).optional(),
  /** The administrator who acts as the account's owner, and her own sign-in, without which this one does not hold. */
  actor: z
    .object({
      account: z.string().regex(/^[0-9a-f]{16}$/),
      session: z.string().regex(/^[0-9a-f]{16}$/),
      issuedAt: z.number().int().nonnegative(),
      cutoff: z.number().int().nonnegative().optional(),
      impersonation: z.string().regex(/^[0-9a-f]{16}$/),
    })
    .optional(),
  /** She has not signed up: the session is good only as long as that is so. */
  visitor: z.literal(true).optional(),
  /** The issuer stood in for her home, and has no lease of the coordinator's to show. */
  byStandIn: z.literal(true).optional(),
});
export type Session = z.output<typeof sessionSchema>;

export interface SessionIssuers {
  /** PeerIds whose word counts for every account: the coordinator's, this node's. */
  issuers: readonly string[];
  /** Who signs leases in this network; undefined outside one. */
  coordinator: string | undefined;
  /** Whether a node is a member in good standing now: leases do not end by time, so a revoked node still has its own. */
  admits(peer: string): boolean;
  /** Whether sign-ins at a stand-in count: while the coordinator is away, and for a short time after. */
  takesDetours?: boolean;
}

export interface SessionDeps {
  clock: Clock;
  random: Random;
  signer: Signer;
  leases: LeaseSource;
  /** Asked at each check, because a node may join a network while it runs. */
  trust: () => SessionIssuers;
}

export class Sessions {
  private readonly tokens = new OpenedTokens(KIND, sessionSchema);

  constructor(
    private readonly deps: SessionDeps,
    private readonly options: { sessionHours: number },
  ) {}

  get lifeMs(): number {
    return Math.min(this.options.sessionHours * HOUR_MS, LIFE_MS_MAX);
  }

  /** A new sign-in, or with `renews` the same one for longer. */
  issue(
    account: string,
    renews?: Session,
    actor = renews?.actor,
    cutoff = renews?.cutoff,
  ): { token: string; session: Session } {
    return this.sign(account, this.lifeMs, renews, {
      ...(actor && { actor }),
      ...(cutoff !== undefined && { cutoff }),
    });
  }

  /** For somebody who has not signed up. */
  issueVisitor(account: string, renews?: Session): { token: string; session: Session } {
    return this.sign(account, VISITOR_LIFE_MS, renews, { visitor: true });
  }

  private sign(
    account: string,
    lifeMs: number,
    renews: Session | undefined,
    kind: Pick<Session, 'visitor' | 'actor' | 'cutoff'>,
  ): { token: string; session: Session } {
    const issuedAt = this.deps.clock.now();
    const lease = this.deps.leases.current(account);
    const session: Session = {
      account,
      id: renews?.id ?? randomHex(this.deps.random, 8),
      issuedAt,
      expiresAt: issuedAt + lifeMs,
      csrf: renews?.csrf ?? randomHex(this.deps.random, 16),
      ...authorityOf(lease),
      ...kind,
    };
    return { token: signToken(this.deps.signer, KIND, session), session };
  }

  /** The session in a token that an acceptable issuer signed and that is in time; else undefined. */
  open(token: string): Session | undefined {
    try {
      return this.tokens.open(token, (opened) => this.holds(opened));
    } catch (error) {
      if (isDomainError(error)) return undefined;
      throw error;
    }
  }

  private holds({ payload, signer }: Opened<Session>): boolean {
    const now = this.deps.clock.now();
    if (payload.expiresAt <= now || payload.issuedAt > now + CLOCK_SKEW_MAX_MS) return false;
    if (payload.expiresAt - payload.issuedAt > (payload.visitor ? VISITOR_LIFE_MS : LIFE_MS_MAX)) return false;
    const trust = this.deps.trust();
    if (payload.byStandIn && trust.takesDetours && trust.admits(signer)) return true;
    return speaksFor(signer, payload, trust);
  }

  /** True from a quarter of its life on: often enough to be silent, rarely enough to cost nothing. */
  isDue(session: Session): boolean {
    // The home replaces a stand-in's word by its own, which counts for longer.
    if (session.byStandIn && this.deps.leases.current(session.account)?.standIn === undefined) return true;
    return this.deps.clock.now() - session.issuedAt > (session.visitor ? VISITOR_LIFE_MS : this.lifeMs) / 4;
  }
}

/** What shows other nodes that the issuer may speak for the account. */
function authorityOf(lease: WriteLease | undefined): Pick<Session, 'lease' | 'byStandIn'> {
  if (lease?.standIn !== undefined) return { byStandIn: true };
  // Epoch 0 means that this node is alone: nobody else would accept its word, with or without the lease.
  return lease && lease.epoch > 0 ? { lease: lease.token } : {};
}

/** Whether a signer's word counts for an account: an issuer's always, a member's with its lease for that very one. */
export function speaksFor(
  signer: string,
  { account, lease: token }: { account: string; lease?: string | undefined },
  trust: SessionIssuers,
): boolean {
  if (trust.issuers.includes(signer)) return true;
  if (token === undefined || trust.coordinator === undefined || !trust.admits(signer)) return false;
  const lease = checkLease(token, { coordinator: trust.coordinator });
  return lease.epoch > 0 && lease.node === signer && lease.account === account;
}

/** Whether the account has since taken it back. */
export function isRevoked(
  session: Pick<Session, 'account' | 'id' | 'issuedAt' | 'cutoff'>,
  view: AccountView,
): boolean {
  if (view.get('session', session.id)?.revoked) return true;
  return (session.cutoff ?? session.issuedAt) < sessionCutoff(view);
}

export function sessionCutoff(view: AccountView): number {
  return view.get('account', view.account)?.sessionsNotBefore ?? 0;
}
