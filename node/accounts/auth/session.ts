/**
 * Sessions as signed tokens that any process can verify offline. Tokens are accepted from the trusted issuers (the
 * coordinator and this node) and from any member that attaches its lease for the account. They never carry admin
 * rights, which are local to each node.
 * A token is valid until it expires, its id is revoked (sign-out), or the account's `sessionsNotBefore` passes its
 * issue time (password change).
 */
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLogWriteLease, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import {
  buildPagePass,
  PAGE_PASS_KIND,
  type PagePass,
  type PagePassClaims,
  pagePassSchema,
} from '../../../protocol/trust/page-pass.js';
import { signToken } from '../../../protocol/trust/signed.js';
import { type VerifiedToken, VerifiedTokenCache } from '../../../protocol/trust/token-cache.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../../protocol/wire/limits.js';

const KIND = 'session';
const HOUR_MS = 3_600_000;
/** Hard limit on a session token's lifetime, and so on how long a stolen token is valid. */
export const SESSION_LIFETIME_MS_MAX = 12 * HOUR_MS;
/** Lifetime of an anonymous session. It is long because the cookie is the user's only access to the data. */
export const ANONYMOUS_SESSION_LIFETIME_MS = 30 * 24 * HOUR_MS;

const sessionSchema = z.object({
  account: z.string().regex(/^[0-9a-f]{16}$/),
  id: z.string().regex(/^[0-9a-f]{16}$/),
  /** When the token was issued, in milliseconds since 1970. */
  issuedAt: z.number().int().nonnegative(),
  expiresAt: z.number().int().nonnegative(),
  /** The account's `sessionsNotBefore` at sign-in. Proves that the session postdates that cutoff despite clock skew. */
  cutoff: z.number().int().nonnegative().optional(),
  /** CSRF token that the client sends back with forms. */
  csrf: z.string().regex(/^[0-9a-f]{32}$/),
  /** The issuing node's lease for the account. Absent if the issuer is trusted without one. */
  lease: z.string().max(2048).optional(),
  /** The impersonating administrator and that administrator's own session, which must also remain valid. */
  actor: z
    .object({
      account: z.string().regex(/^[0-9a-f]{16}$/),
      session: z.string().regex(/^[0-9a-f]{16}$/),
      issuedAt: z.number().int().nonnegative(),
      cutoff: z.number().int().nonnegative().optional(),
      impersonation: z.string().regex(/^[0-9a-f]{16}$/),
    })
    .optional(),
  /** Marks an anonymous session, which becomes invalid when the user signs up. */
  visitor: z.literal(true).optional(),
  /** Set if the token was issued by a temporary home, which has no lease from the coordinator. */
  byStandIn: z.literal(true).optional(),
});
export type SessionTokenClaims = z.output<typeof sessionSchema>;

/** The claims that tell whose session it is and whether it was revoked. They are not enough to use it. */
export const sessionIdentitySchema = sessionSchema.omit({ csrf: true, lease: true, byStandIn: true, expiresAt: true });
export type SessionIdentity = z.output<typeof sessionIdentitySchema>;

export interface TrustedSessionTokenIssuers {
  /** PeerIds trusted to issue sessions for any account: the coordinator and this node. */
  issuers: readonly string[];
  /** PeerId of the coordinator, which signs leases. Undefined on a standalone node. */
  coordinator: string | undefined;
  /** Whether a node is currently a valid member. Leases do not expire, so a revoked node still holds its leases. */
  admits(peer: string): boolean;
  /** Whether sessions from temporary homes are accepted: during a coordinator outage and shortly afterwards. */
  takesDetours?: boolean;
}

export interface SessionTokenServiceDeps {
  clock: Clock;
  random: Random;
  signer: Signer;
  leases: AccountLogWriteLeaseSource;
  /** Returns the trusted issuers. Called on every check, because a node may join a network while running. */
  trust: () => TrustedSessionTokenIssuers;
}

export class SessionTokenService {
  private readonly tokens = new VerifiedTokenCache(KIND, sessionSchema);
  private readonly passes = new VerifiedTokenCache(PAGE_PASS_KIND, pagePassSchema);

  constructor(
    private readonly deps: SessionTokenServiceDeps,
    private readonly options: { sessionHours: number },
  ) {}

  get lifeMs(): number {
    return Math.min(this.options.sessionHours * HOUR_MS, SESSION_LIFETIME_MS_MAX);
  }

  /** Issues a token for a new session, or extends the session given as `renews`. */
  issue(
    account: string,
    renews?: SessionTokenClaims,
    actor = renews?.actor,
    cutoff = renews?.cutoff,
  ): { token: string; session: SessionTokenClaims } {
    return this.sign(account, this.lifeMs, renews, {
      ...(actor && { actor }),
      ...(cutoff !== undefined && { cutoff }),
    });
  }

  /** Issues or renews a session for an anonymous user. */
  issueVisitor(account: string, renews?: SessionTokenClaims): { token: string; session: SessionTokenClaims } {
    return this.sign(account, ANONYMOUS_SESSION_LIFETIME_MS, renews, { visitor: true });
  }

  private sign(
    account: string,
    lifeMs: number,
    renews: SessionTokenClaims | undefined,
    kind: Pick<SessionTokenClaims, 'visitor' | 'actor' | 'cutoff'>,
  ): { token: string; session: SessionTokenClaims } {
    const issuedAt = this.deps.clock.now();
    const lease = this.deps.leases.current(account);
    const session: SessionTokenClaims = {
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

  /** Returns the session in a token, or undefined if the token is invalid, expired or from an untrusted issuer. */
  open(token: string): SessionTokenClaims | undefined {
    return this.openValid(this.tokens, token);
  }

  /** Signs a page pass with this node's own authority, which ends with its revocation. */
  signPass(claims: PagePassClaims): string {
    const { clock, leases, signer } = this.deps;
    const { lease } = authorityOf(leases.current(claims.account));
    const pass: PagePass = { ...buildPagePass(claims, clock.now(), Math.floor(this.lifeMs)), lease };
    return signToken(signer, PAGE_PASS_KIND, pass);
  }

  /** Like `open`, for a page pass. The two kinds differ, so that a pass cannot serve as a cookie, which is renewed. */
  openPass(token: string): PagePass | undefined {
    return this.openValid(this.passes, token);
  }

  private openValid<S extends z.ZodType<SessionTokenClaims>>(kind: VerifiedTokenCache<S>, token: string) {
    try {
      return kind.open(token, (opened) => this.isValid(opened));
    } catch (error) {
      if (isDomainError(error)) return undefined;
      throw error;
    }
  }

  private isValid({ payload, signer }: VerifiedToken<SessionTokenClaims>): boolean {
    const now = this.deps.clock.now();
    if (payload.expiresAt <= now || payload.issuedAt > now + REGISTRATION_CLOCK_SKEW_MS_MAX) return false;
    if (
      payload.expiresAt - payload.issuedAt >
      (payload.visitor ? ANONYMOUS_SESSION_LIFETIME_MS : SESSION_LIFETIME_MS_MAX)
    )
      return false;
    const trust = this.deps.trust();
    if (payload.byStandIn && trust.takesDetours && trust.admits(signer)) return true;
    return canSignForAccount(signer, payload, trust);
  }

  /** Whether the session should be renewed, which is after a quarter of its lifetime. */
  isDue(session: SessionTokenClaims): boolean {
    // The home node reissues a temporary home's token, which is accepted only for a short time.
    if (session.byStandIn && this.deps.leases.current(session.account)?.standIn === undefined) return true;
    return (
      this.deps.clock.now() - session.issuedAt > (session.visitor ? ANONYMOUS_SESSION_LIFETIME_MS : this.lifeMs) / 4
    );
  }
}

/** Returns the session fields that prove to other nodes that the issuer is authorised for the account. */
function authorityOf(lease: AccountLogWriteLease | undefined): Pick<SessionTokenClaims, 'lease' | 'byStandIn'> {
  if (lease?.standIn !== undefined) return { byStandIn: true };
  // Epoch 0 is a standalone node's self-signed lease, which no other node would accept.
  return lease && lease.epoch > 0 ? { lease: lease.token } : {};
}

/** Whether a signer may issue tokens for an account: it is a trusted issuer, or a member with the account's lease. */
export function canSignForAccount(
  signer: string,
  { account, lease: token }: { account: string; lease?: string | undefined },
  trust: TrustedSessionTokenIssuers,
): boolean {
  if (trust.issuers.includes(signer)) return true;
  if (token === undefined || trust.coordinator === undefined || !trust.admits(signer)) return false;
  const lease = checkLease(token, { coordinator: trust.coordinator });
  return lease.epoch > 0 && lease.node === signer && lease.account === account;
}

/** Whether the session was revoked, either individually or by the account's session cutoff. */
export function isSessionRevoked(
  session: Pick<SessionTokenClaims, 'account' | 'id' | 'issuedAt' | 'cutoff'>,
  view: AccountView,
): boolean {
  if (view.get('session', session.id)?.revoked) return true;
  return (session.cutoff ?? session.issuedAt) < getSessionRevocationCutoff(view);
}

export function getSessionRevocationCutoff(view: AccountView): number {
  return view.get('account', view.account)?.sessionsNotBefore ?? 0;
}
