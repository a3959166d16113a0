/**
 * Browser sessions at the network's address, and the tokens that send a browser to a node.
 * - A hand-off token is issued when a user signs in or registers at a node. It is single-use, valid for a minute, and
 *   is exchanged for the network cookie, only in the browser that started the sign-in (http/server.ts).
 * - The network cookie identifies the account for `sessionDays`. It is never forwarded to a node.
 * - A ticket signs the browser in at one node. It is single-use, valid for a minute, and bound to a nonce cookie set by
 *   that node, so it is useless in another browser.
 * One token for all three purposes would need both the ticket's short lifetime and the cookie's wide scope.
 */
import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { buildPagePass, PAGE_PASS_KIND, type PagePassClaims } from '../../protocol/trust/page-pass.js';
import { signToken } from '../../protocol/trust/signed.js';
import { issueSignInTicket } from '../../protocol/trust/ticket.js';
import { VerifiedTokenCache } from '../../protocol/trust/token-cache.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import { gatewayErrors } from '../errors.js';
import type { AccountDirectoryEntry, CoordinatorAccountDirectory } from './directory.js';
import { SpentSingleUseTokenStore } from './spent.js';

const HAND_OFF = 'hand-off';
const NETWORK_SESSION = 'network-session';
export const SIGN_IN_HAND_OFF_LIFETIME_MS = 60_000;
const DAY_MS = 24 * 3600 * 1000;

const session = z.object({
  id: z.string().regex(/^[0-9a-f]{32}$/),
  account: entityIdSchema,
  issuedAt: z.number(),
  expiresAt: z.number(),
  /**
   * The account's session revocation time (`sessionsAfter`) as of sign-in. Comparing the two detects a later revocation
   * without relying on the clock.
   */
  cutoff: z.number().optional(),
  /** Whether the user signed in with a password. Copied to tickets, because the home node may not accept passwords. */
  byPassword: z.boolean().optional(),
});
export type GatewayBrowserSession = z.output<typeof session>;

export class GatewayBrowserSessions {
  /** Hand-off tokens that have already been used. */
  private readonly spent: SpentSingleUseTokenStore;
  private readonly handOffs = new VerifiedTokenCache(HAND_OFF, session);
  private readonly cookies = new VerifiedTokenCache(NETWORK_SESSION, session);

  constructor(
    private readonly deps: {
      store: KeyValueStore;
      clock: Clock;
      random: Random;
      signer: Signer;
      directory: Pick<CoordinatorAccountDirectory, 'byId'>;
    },
    private readonly options: { sessionDays: number },
  ) {
    this.spent = new SpentSingleUseTokenStore(deps);
  }

  async start(): Promise<void> {
    await this.spent.start();
  }

  /**
   * Issues a single-use token that a browser exchanges for the network cookie. `cutoff` is the account's
   * `sessionsAfter`.
   */
  issueHandOff(account: string, byPassword?: boolean, cutoff?: number): string {
    return this.issue(HAND_OFF, account, SIGN_IN_HAND_OFF_LIFETIME_MS, byPassword, cutoff);
  }

  /**
   * Exchanges a single-use hand-off token for the network cookie.
   * @throws `gateway/bad-token`, `gateway/too-many-sign-ins`
   */
  async acceptHandOff(token: string): Promise<{ cookie: string; maxAgeSeconds: number; account: string }> {
    const handOff = this.open(token, this.handOffs);
    const account = handOff && (await this.accountOf(handOff));
    if (handOff === undefined || account === undefined) throw gatewayErrors('bad-token');
    await this.spent.spend(handOff);
    const lifeMs = this.options.sessionDays * DAY_MS;
    return {
      cookie: this.issue(NETWORK_SESSION, handOff.account, lifeMs, handOff.byPassword, account.sessionsAfter),
      maxAgeSeconds: Math.floor(lifeMs / 1000),
      account: handOff.account,
    };
  }

  /**
   * Returns the account of a network cookie, or undefined if the cookie is invalid, expired or predates a password
   * change.
   */
  async account(cookie: string | undefined): Promise<AccountDirectoryEntry | undefined> {
    if (cookie === undefined) return undefined;
    const found = this.open(cookie, this.cookies);
    return found === undefined ? undefined : this.accountOf(found);
  }

  /**
   * Issues a ticket that signs a browser in at one node. `nonceHash` is the SHA-256 of the node's nonce cookie;
   * `cookie` is the network cookie.
   */
  issueTicket(account: string, node: string, nonceHash: string, cookie?: string): string {
    const byPassword = cookie === undefined ? undefined : this.open(cookie, this.cookies)?.byPassword;
    const id = randomHex(this.deps.random, 16);
    return issueSignInTicket(this.deps.signer, { id, account, node, nonceHash, byPassword }, this.deps.clock.now());
  }

  issuePagePass(claims: PagePassClaims, lifetimeMs: number): string {
    return signToken(this.deps.signer, PAGE_PASS_KIND, buildPagePass(claims, this.deps.clock.now(), lifetimeMs));
  }

  /** The PeerId that signs these tokens. */
  get issuer(): string {
    return this.deps.signer.peerId;
  }

  private issue(
    kind: string,
    account: string,
    lifeMs: number,
    byPassword: boolean | undefined,
    cutoff: number | undefined,
  ): string {
    const now = this.deps.clock.now();
    const id = randomHex(this.deps.random, 16);
    return signToken(this.deps.signer, kind, {
      id,
      account,
      issuedAt: now,
      cutoff,
      expiresAt: now + lifeMs,
      byPassword,
    } satisfies GatewayBrowserSession);
  }

  private open(token: string, kind: VerifiedTokenCache<typeof session>): GatewayBrowserSession | undefined {
    const { signer: self, clock } = this.deps;
    try {
      return kind.open(token, ({ payload, signer }) => signer === self.peerId && clock.now() < payload.expiresAt);
    } catch {
      return undefined;
    }
  }

  private async accountOf(found: GatewayBrowserSession): Promise<AccountDirectoryEntry | undefined> {
    const account = await this.deps.directory.byId(found.account);
    return account !== undefined && (found.cutoff ?? found.issuedAt) >= account.sessionsAfter ? account : undefined;
  }
}
