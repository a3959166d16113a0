/**
 * This folder implements landing requests: a website, such as a tutorial or a registry, posts a prefilled tool or
 * workflow run and redirects its user to it. This file stores and claims the requests. An unclaimed request has no
 * owner, so the node stores it locally with an expiry time and a size limit. A claimed request is in the user's account
 * log.
 * In a network, the website and the user may reach different nodes. The last digits of a request's UUID therefore hold
 * the number of the node that stores it, and the user's home node queries that node. The coordinator is not used,
 * because it may be down.
 */

import { createHash, timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import { entityId } from '../../../protocol/account/kind.js';
import { type LandingRequestContent, landingRequestContentSchema } from '../../../protocol/account/kinds/landing.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { StoredRowSealer } from '../../../protocol/account/url-secrets.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { deriveEntityId, type EntityIdGenerator } from '../../../protocol/wire/ids.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { landingRequestErrors } from './errors.js';

export type LandingRequestKind = LandingRequestContent['runs'];

/** A query to read or claim a landing request, sent to the node that stores it. */
export interface LandingRequestQuery {
  uuid: string;
  runs: LandingRequestKind;
  /** The caller's account; undefined for an anonymous user. */
  account?: string | undefined;
  /** Set to claim the landing request. If omitted, the request is only read. */
  claim?: { secret?: string | undefined } | undefined;
}

export interface RemoteLandingRequestClient {
  /**
   * Queries another node for a landing request. Undefined if the node number or the request is unknown.
   * @throws The errors of `LandingRequests.answer`
   */
  landing(node: number, query: LandingRequestQuery): Promise<LandingRequestContent | undefined>;
}

const row = z.object({
  content: landingRequestContentSchema,
  /** SHA-256 hash of the client secret, in hex. */
  secret: z.string().nullable(),
  isPublic: z.boolean(),
  endsAt: z.number(),
  claimedBy: entityId.nullable(),
});
type Row = z.output<typeof row>;

interface IndexEntry {
  bytes: number;
  endsAt: number;
  claimedBy: string | null;
  /** Network address of the client that created the landing request. Not persisted across restarts. */
  from?: string;
}

export const LANDING_REQUEST_LIFETIME_MS = 90 * 24 * 3_600_000;
/** Minimum interval between expiry extensions. Using a public landing request extends its lifetime. */
const RENEW_MS = 24 * 3_600_000;
/** Maximum size of a landing request, which must fit in a log entry and in a response between nodes. */
export const LANDING_REQUEST_BYTES_MAX = 48 * 1024;
const CAPACITY_BYTES = 256 * 2 ** 20;
/** Minimum size charged for a landing request, so that the number of small requests is limited too. */
const BYTES_MIN = 1024;
/** Fraction of the storage for landing requests that one client address may use. */
const ADDRESS_SHARE = 1 / 8;
const SWEEP_MS = 3_600_000;

export interface LandingRequestsDeps {
  store: Pick<KeyValueStore, 'get' | 'commit' | 'iterate'>;
  log: Pick<AccountLog, 'append'>;
  secrets: StoredRowSealer | undefined;
  ids: Pick<EntityIdGenerator, 'nodeNumber'>;
  random: Random;
  clock: Clock;
  elsewhere: () => RemoteLandingRequestClient;
}

export class LandingRequests implements LifecycleService {
  private readonly tracked = new Map<string, IndexEntry>();
  private bytes = 0;
  private sweptAt = 0;

  constructor(
    private readonly deps: LandingRequestsDeps,
    private readonly options: { roomBytes: number } = { roomBytes: CAPACITY_BYTES },
  ) {}

  async start(): Promise<void> {
    for await (const [uuid, value] of this.deps.store.iterate(NODE_DATABASE_NAMESPACES.landings)) {
      const found = readRow(value);
      if (found)
        this.track(uuid, { bytes: sizeOf(value.byteLength), endsAt: found.endsAt, claimedBy: found.claimedBy });
    }
  }

  /**
   * Stores a landing request, and returns its UUID once it is on disk.
   * @throws `landings/too-large`, `landings/too-many`, and store errors
   */
  async create(
    content: LandingRequestContent,
    { secret, isPublic, from }: { secret?: string | undefined; isPublic: boolean; from: string },
  ): Promise<string> {
    const { store, clock, random, ids } = this.deps;
    const bytes = Buffer.byteLength(JSON.stringify(content));
    if (bytes > LANDING_REQUEST_BYTES_MAX)
      throw landingRequestErrors('too-large', { bytes, bytesMax: LANDING_REQUEST_BYTES_MAX });
    const old = this.removeExpired();
    const endsAt = clock.now() + LANDING_REQUEST_LIFETIME_MS;
    const value = this.formatRow({
      content,
      isPublic,
      endsAt,
      claimedBy: null,
      secret: secret === undefined ? null : digest(secret).toString('hex'),
    });
    const kept = { bytes: sizeOf(Buffer.byteLength(value)), endsAt, claimedBy: null, from };
    this.requireCapacity(kept);
    const uuid = generateLandingUuid(ids.nodeNumber, random);
    this.track(uuid, kept);
    try {
      await store.commit([...old, { ns: NODE_DATABASE_NAMESPACES.landings, key: uuid, value }]);
    } catch (error) {
      this.forget(uuid);
      throw error;
    }
    return uuid;
  }

  /** Deletes the landing requests that an erased account had claimed. */
  async erase(account: string): Promise<void> {
    const claimed = [...this.tracked].filter(([, { claimedBy }]) => claimedBy === account).map(([uuid]) => uuid);
    await this.deps.store.commit(claimed.map((key) => ({ ns: NODE_DATABASE_NAMESPACES.landings, key, delete: true })));
    for (const uuid of claimed) this.forget(uuid);
  }

  /** Returns a landing request that the view's account has claimed. */
  own(view: AccountView, runs: LandingRequestKind, uuid: string): LandingRequestContent | undefined {
    const record = view.get('landing', recordId(uuid));
    return record?.runs === runs ? landingRequestContentSchema.parse(record) : undefined;
  }

  /**
   * Returns a landing request that is public or that the caller has claimed.
   * @throws `landings/not-found`, and the errors of `answer`
   */
  async get(
    caller: { account: string | undefined; view: AccountView | undefined },
    runs: LandingRequestKind,
    uuid: string,
  ): Promise<{ content: LandingRequestContent; isClaimed: boolean }> {
    const own = caller.view && this.own(caller.view, runs, uuid);
    if (own) return { content: own, isClaimed: true };
    return { content: await this.lookUp({ uuid, runs, account: caller.account }), isClaimed: false };
  }

  /**
   * Reserves a landing request for the user. The user may repeat the claim until `keep` saves it in the account log.
   * @throws `landings/not-found`, and the errors of `answer`
   */
  async claim(
    { account, view }: { account: string; view: AccountView },
    runs: LandingRequestKind,
    uuid: string,
    secret: string | undefined,
  ): Promise<LandingRequestContent> {
    if (this.own(view, runs, uuid)) throw landingRequestErrors('claimed', { uuid });
    return this.lookUp({ uuid, runs, account, claim: { secret } });
  }

  /** Saves a claimed landing request in the user's account log. */
  async keep(account: string, uuid: string, content: LandingRequestContent): Promise<void> {
    const id = recordId(uuid);
    const payload = { id, uuid, claimedAt: this.deps.clock.now(), ...content };
    await this.deps.log.append(account, (view) =>
      view.get('landing', id) ? [] : [{ type: 'landing.claimed', payload }],
    );
  }

  /**
   * Handles a query from the user's home node, which may be this node. Undefined if the request is not stored on this
   * node.
   * @throws `landings/must-claim`, `/claimed`, `/not-yours`, `/no-secret`, `/wrong-secret`
   */
  async answer({ uuid, runs, account, claim }: LandingRequestQuery): Promise<LandingRequestContent | undefined> {
    const { store, clock } = this.deps;
    const kept = this.tracked.get(uuid);
    if (kept === undefined || kept.endsAt <= clock.now()) return undefined;
    const value = await store.get(NODE_DATABASE_NAMESPACES.landings, uuid);
    const found = value && readRow(value, this.deps.secrets);
    if (!found || found.content.runs !== runs) return undefined;
    const isOthers = kept.claimedBy !== null && kept.claimedBy !== account;
    if (claim === undefined) {
      if (isOthers) throw landingRequestErrors('not-yours', { uuid });
      if (!found.isPublic) throw landingRequestErrors('must-claim', { uuid });
    } else {
      requireSecret(uuid, found, claim.secret);
      if (isOthers) throw landingRequestErrors('claimed', { uuid });
    }
    if (found.isPublic) await this.renew(uuid, kept, found);
    else if (account !== undefined && kept.claimedBy === null) await this.markClaimed(uuid, kept, found, account);
    return found.content;
  }

  private async lookUp(query: LandingRequestQuery): Promise<LandingRequestContent> {
    const { uuid } = query;
    const local = await this.answer(query);
    if (local) return local;
    const node = nodeOf(uuid);
    const remote = node === this.deps.ids.nodeNumber ? undefined : await this.deps.elsewhere().landing(node, query);
    if (remote === undefined) throw landingRequestErrors('not-found', { uuid });
    return remote;
  }

  private async markClaimed(uuid: string, kept: IndexEntry, found: Row, account: string): Promise<void> {
    // Set before the first await, so that only one of two concurrent claims succeeds.
    kept.claimedBy = account;
    try {
      await this.put(uuid, { ...found, claimedBy: account });
    } catch (error) {
      kept.claimedBy = null;
      throw error;
    }
  }

  private async renew(uuid: string, kept: IndexEntry, found: Row): Promise<void> {
    const endsAt = this.deps.clock.now() + LANDING_REQUEST_LIFETIME_MS;
    if (endsAt - kept.endsAt < RENEW_MS) return;
    kept.endsAt = endsAt;
    await this.put(uuid, { ...found, endsAt });
  }

  private put(uuid: string, value: Row): Promise<void> {
    return this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.landings, key: uuid, value: this.formatRow(value) }]);
  }

  private formatRow(value: Row): string {
    return this.deps.secrets?.sealRow(value) ?? JSON.stringify(value);
  }

  private requireCapacity({ bytes, from }: { bytes: number; from: string }): void {
    const { roomBytes } = this.options;
    let same = bytes;
    if (this.bytes + bytes > roomBytes * ADDRESS_SHARE) {
      for (const one of this.tracked.values()) if (one.from === from) same += one.bytes;
    }
    if (this.bytes + bytes > roomBytes || same > roomBytes * ADDRESS_SHARE) throw landingRequestErrors('too-many');
  }

  private removeExpired(): KeyValueWriteOp[] {
    const now = this.deps.clock.now();
    if (now - this.sweptAt < SWEEP_MS) return [];
    this.sweptAt = now;
    const expired = [...this.tracked].filter(([, { endsAt }]) => endsAt <= now).map(([uuid]) => uuid);
    for (const uuid of expired) this.forget(uuid);
    return expired.map((key) => ({ ns: NODE_DATABASE_NAMESPACES.landings, key, delete: true }));
  }

  private track(uuid: string, kept: IndexEntry): void {
    this.tracked.set(uuid, kept);
    this.bytes += kept.bytes;
  }

  private forget(uuid: string): void {
    this.bytes -= this.tracked.get(uuid)?.bytes ?? 0;
    this.tracked.delete(uuid);
  }
}

/** Generates a random UUID whose last digits encode the node number. */
export function generateLandingUuid(node: number, random: Random): string {
  const hex = randomHex(random, 16);
  const variant = ((Number.parseInt(hex[16] ?? '0', 16) & 3) | 8).toString(16);
  const last = ((node << 2) | (Number.parseInt(hex.slice(31), 16) & 3)).toString(16).padStart(5, '0');
  return [
    hex.slice(0, 8),
    hex.slice(8, 12),
    `4${hex.slice(13, 16)}`,
    variant + hex.slice(17, 20),
    hex.slice(20, 27) + last,
  ].join('-');
}

function nodeOf(uuid: string): number {
  return Number.parseInt(uuid.slice(-5), 16) >> 2;
}

function recordId(uuid: string): string {
  return deriveEntityId(uuid, 'landing');
}

function requireSecret(uuid: string, { secret }: Row, given: string | undefined): void {
  if (secret === null) return;
  if (!given) throw landingRequestErrors('no-secret', { uuid });
  if (!timingSafeEqual(Buffer.from(secret, 'hex'), digest(given))) throw landingRequestErrors('wrong-secret', { uuid });
}

function readRow(value: Uint8Array, secrets?: StoredRowSealer): Row | undefined {
  const stored = parseStoredJson(value);
  return row.safeParse(secrets?.openRow(stored) ?? stored).data;
}

function sizeOf(bytes: number): number {
  return Math.max(bytes, BYTES_MIN);
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
