/**
 * Who a browser is at the network's address, and how it is sent to a node.
 *
 * - The *hand-off* comes from a node at which somebody has just signed in or up: signed here, one use, one minute. It
 *   becomes the network cookie, in the browser that began the sign-in only (http/server.ts).
 * - The *network cookie* names the account for `sessionDays`; it is good here only and never passed on to a node.
 * - The *ticket* takes the browser to one node: one use (kept by that node), one minute, bound to a nonce cookie that
 *   the node set in this browser. So a ticket that somebody saw, or was sent, opens nothing in another browser.
 *
 * Rejected: one token for all three. Each would then have to be as short-lived as the ticket and as far-reaching as the
 * cookie.
 */
import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { OpenedTokens } from '../../protocol/trust/opened-tokens.js';
import { signToken } from '../../protocol/trust/signed.js';
import { issueTicket } from '../../protocol/trust/ticket.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import { gatewayErrors } from '../errors.js';
import type { Account, Directory } from './directory.js';
import { SpentTokens } from './spent.js';

const HAND_OFF = 'hand-off';
const NETWORK_SESSION = 'network-session';
export const HAND_OFF_LIFE_MS = 60_000;
const DAY_MS = 24 * 3600 * 1000;

const session = z.object({
  id: z.string().regex(/^[0-9a-f]{32}$/),
  account: entityIdSchema,
  issuedAt: z.number(),
  expiresAt: z.number(),
  /** The account's `sessionsAfter` at sign-in. It orders the session against a revocation, whatever the clock said. */
  cutoff: z.number().optional(),
  /** The user signed in with a password. It is passed on to tickets, because her home may not accept passwords. */
  byPassword: z.boolean().optional(),
});
export type Session = z.output<typeof session>;

export class Sessions {
  /** Used hand-offs. */
  private readonly spent: SpentTokens;
  private readonly handOffs = new OpenedTokens(HAND_OFF, session);
  private readonly cookies = new OpenedTokens(NETWORK_SESSION, session);

  constructor(
    private readonly deps: {
      store: Store;
      clock: Clock;
      random: Random;
      signer: Signer;
      directory: Pick<Directory, 'byId'>;
    },
    private readonly options: { sessionDays: number },
  ) {
    this.spent = new SpentTokens(deps);
  }

  async start(): Promise<void> {
    await this.spent.start();
  }

  /** `cutoff` is the account's `sessionsAfter`. */
  issueHandOff(account: string, byPassword?: boolean, cutoff?: number): string {
    return this.issue(HAND_OFF, account, HAND_OFF_LIFE_MS, byPassword, cutoff);
  }

  /** The network cookie for a hand-off, once. Errors: `gateway/bad-token`, `gateway/too-many-sign-ins`. */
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

  /** The account that a network cookie names; undefined when it is none, over, or from before a change of password. */
  async account(cookie: string | undefined): Promise<Account | undefined> {
    if (cookie === undefined) return undefined;
    const found = this.open(cookie, this.cookies);
    return found === undefined ? undefined : this.accountOf(found);
  }

  /** `nonceHash`: SHA-256 of the nonce cookie that the node set. `cookie`: the browser's network cookie. */
  issueTicket(account: string, node: string, nonceHash: string, cookie?: string): string {
    const byPassword = cookie === undefined ? undefined : this.open(cookie, this.cookies)?.byPassword;
    const id = randomHex(this.deps.random, 16);
    return issueTicket(this.deps.signer, { id, account, node, nonceHash, byPassword }, this.deps.clock.now());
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
    } satisfies Session);
  }

  private open(token: string, kind: OpenedTokens<typeof session>): Session | undefined {
    const { signer: self, clock } = this.deps;
    try {
      return kind.open(token, ({ payload, signer }) => signer === self.peerId && clock.now() < payload.expiresAt);
    } catch {
      return undefined;
    }
  }

  private async accountOf(found: Session): Promise<Account | undefined> {
    const account = await this.deps.directory.byId(found.account);
    return account !== undefined && (found.cutoff ?? found.issuedAt) >= account.sessionsAfter ? account : undefined;
  }
}
