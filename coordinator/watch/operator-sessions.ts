/**
 * Operator sign-in. Access to the control socket yields a single-use link, which is exchanged for a session with two
 * secrets: a cookie, and a key sent in a header. The cookie alone is not enough, because a node's page can make the
 * browser send it (docs/design/decisions/044-operator-page.md). Only hashes are stored.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { dashboardErrors } from './errors.js';

export const OPERATOR_SIGN_IN_LINK_LIFETIME_MS = 5 * 60_000;
export const OPERATOR_SESSION_LIFETIME_MS = 7 * 24 * 3_600_000;
export const OPERATOR_SESSIONS_MAX = 32;
const LINKS_MAX = 16;

export class OperatorDashboardSessions implements LifecycleService {
  /** Hash of each sign-in link → expiry time, oldest first. Links do not survive a restart. */
  private readonly links = new Map<string, number>();
  private readonly sessions = new Map<string, number>();

  constructor(
    private readonly deps: { store: Pick<KeyValueStore, 'iterate' | 'commit'>; clock: Clock; random: Random },
  ) {}

  async start(): Promise<void> {
    const found: [string, number][] = [];
    for await (const [id, value] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.operators)) {
      found.push([id, z.number().parse(parseStoredJson(value))]);
    }
    for (const [id, expiresAt] of found.sort((a, b) => a[1] - b[1])) this.sessions.set(id, expiresAt);
  }

  newLink(): { secret: string; expiresAt: number } {
    const secret = randomHex(this.deps.random, 32);
    const expiresAt = this.deps.clock.now() + OPERATOR_SIGN_IN_LINK_LIFETIME_MS;
    this.links.set(hashOf(secret), expiresAt);
    for (const id of [...this.links.keys()].slice(0, -LINKS_MAX)) this.links.delete(id);
    return { secret, expiresAt };
  }

  /**
   * Exchanges a link's secret for a session. A valid cookie among `cookies` is reused, so that the browser's other tabs
   * stay signed in. Beyond the limit, the oldest session is closed.
   * @throws `dashboard/bad-link`
   */
  async signIn(secret: string, cookies: readonly string[] = []): Promise<{ cookie: string; key: string }> {
    const { clock, random, store } = this.deps;
    const linkExpiresAt = this.links.get(hashOf(secret)) ?? 0;
    this.links.delete(hashOf(secret));
    if (clock.now() >= linkExpiresAt) throw dashboardErrors('bad-link');
    const cookie = cookies.find((one) => this.withCookie(one).length > 0) ?? randomHex(random, 32);
    const key = randomHex(random, 32);
    const id = idOf(cookie, key);
    const expiresAt = clock.now() + OPERATOR_SESSION_LIFETIME_MS;
    await store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.operators, key: id, value: String(expiresAt) }]);
    this.sessions.set(id, expiresAt);
    await this.end(
      [...this.sessions.keys()].filter((one, at, all) => at < all.length - OPERATOR_SESSIONS_MAX || !this.isValid(one)),
    );
    return { cookie, key };
  }

  /** Returns the id of the valid session with this cookie and key. */
  find(cookie: string, key: string): string | undefined {
    const id = idOf(cookie, key);
    return this.isValid(id) ? id : undefined;
  }

  /** Returns the ids of the valid sessions that use this cookie. */
  withCookie(cookie: string): string[] {
    const hash = hashOf(cookie);
    return [...this.sessions.keys()].filter((id) => id.startsWith(hash) && this.isValid(id));
  }

  isValid(id: string): boolean {
    return this.deps.clock.now() < (this.sessions.get(id) ?? 0);
  }

  async end(ids: readonly string[]): Promise<void> {
    await this.deps.store.commit(ids.map((key) => ({ ns: COORDINATOR_STORE_NAMESPACES.operators, key, delete: true })));
    for (const id of ids) this.sessions.delete(id);
  }

  /** Invalidates all sessions and links, and returns the number of sessions that were valid. */
  async endAll(): Promise<number> {
    const ids = [...this.sessions.keys()];
    const valid = ids.filter((id) => this.isValid(id)).length;
    this.links.clear();
    await this.end(ids);
    return valid;
  }
}

function idOf(cookie: string, key: string): string {
  return `${hashOf(cookie)}/${hashOf(key)}`;
}

function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}
