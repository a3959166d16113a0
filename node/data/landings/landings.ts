/**
 * Landing requests: a web site (a tutorial, a registry) leaves a prepared run of a tool or a workflow here, and sends its
 * visitor to it. Nobody has signed in when it is left, so it belongs to nobody: it is the node's own, with an end and a
 * bound. Once claimed it is in the claimer's log and goes where she goes.
 *
 * In a network the site and the visitor may reach different nodes. So the last digits of a request's UUID are the number of
 * the node that has it, and her home asks there. Rejected: leaving it with the coordinator, which need not be up.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import { entityId } from '../../../protocol/account/kind.js';
import { type LandingContent, landingContent } from '../../../protocol/account/kinds/landing.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Part } from '../../../protocol/runtime/lifecycle.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { derivedId, type IdSource } from '../../../protocol/wire/ids.js';
import { NODE_NAMESPACE } from '../../namespaces.js';
import { landingErrors } from './errors.js';

export type LandingKind = LandingContent['runs'];

/** What is asked of the node that has a request. */
export interface LandingQuestion {
  uuid: string;
  runs: LandingKind;
  /** Undefined: nobody has signed in. */
  account?: string | undefined;
  /** Left out: it is only looked at. */
  claim?: { secret?: string | undefined } | undefined;
}

export interface LandingsElsewhere {
  /** Undefined: no member has this number, or it does not know the request. Errors: those of `Landings.answer`. */
  landing(node: number, question: LandingQuestion): Promise<LandingContent | undefined>;
}

const row = z.object({
  content: landingContent,
  /** SHA-256. */
  secret: z.string().nullable(),
  isPublic: z.boolean(),
  endsAt: z.number(),
  claimedBy: entityId.nullable(),
});
type Row = z.output<typeof row>;

interface Kept {
  bytes: number;
  endsAt: number;
  claimedBy: string | null;
  /** The address that it came from, while this process runs. */
  from?: string;
}

export const LANDING_LIFE_MS = 90 * 24 * 3_600_000;
/** A public one that is used lives on; its end is written anew at most this often. */
const RENEW_MS = 24 * 3_600_000;
/** It must fit into an entry of a log, and into an answer between nodes. */
export const LANDING_BYTES_MAX = 48 * 1024;
const ROOM_BYTES = 256 * 2 ** 20;
/** What each one counts at least, so that the number of small ones is bounded too. */
const BYTES_MIN = 1024;
/** One address must not take the room of all others. */
const ADDRESS_SHARE = 1 / 8;
const SWEEP_MS = 3_600_000;

export interface LandingsDeps {
  store: Pick<Store, 'get' | 'commit' | 'iterate'>;
  log: Pick<AccountLog, 'append'>;
  ids: Pick<IdSource, 'nodeNumber'>;
  random: Random;
  clock: Clock;
  elsewhere: () => LandingsElsewhere;
}

export class Landings implements Part {
  private readonly kept = new Map<string, Kept>();
  private bytes = 0;
  private sweptAt = 0;

  constructor(
    private readonly deps: LandingsDeps,
    private readonly options: { roomBytes: number } = { roomBytes: ROOM_BYTES },
  ) {}

  async start(): Promise<void> {
    for await (const [uuid, value] of this.deps.store.iterate(NODE_NAMESPACE.landings)) {
      const found = readRow(value);
      if (found) this.note(uuid, { bytes: sizeOf(value.byteLength), endsAt: found.endsAt, claimedBy: found.claimedBy });
    }
  }

  /** Its UUID, once it is on disk. Errors: `landings/too-large`, `landings/too-many`, those of the store. */
  async create(
    content: LandingContent,
    { secret, isPublic, from }: { secret?: string | undefined; isPublic: boolean; from: string },
  ): Promise<string> {
    const { store, clock, random, ids } = this.deps;
    const bytes = Buffer.byteLength(JSON.stringify(content));
    if (bytes > LANDING_BYTES_MAX) throw landingErrors('too-large', { bytes, bytesMax: LANDING_BYTES_MAX });
    const old = this.forgetOld();
    const endsAt = clock.now() + LANDING_LIFE_MS;
    const value = JSON.stringify({
      ...{ content, isPublic, endsAt, claimedBy: null },
      secret: secret === undefined ? null : digest(secret).toString('hex'),
    } satisfies Row);
    const kept = { bytes: sizeOf(Buffer.byteLength(value)), endsAt, claimedBy: null, from };
    this.requireRoom(kept);
    const uuid = uuidAt(ids.nodeNumber, random);
    this.note(uuid, kept);
    try {
      await store.commit([...old, { ns: NODE_NAMESPACE.landings, key: uuid, value }]);
    } catch (error) {
      this.forget(uuid);
      throw error;
    }
    return uuid;
  }

  /** Deletes the requests that an erased account had claimed. */
  async erase(account: string): Promise<void> {
    const claimed = [...this.kept].filter(([, { claimedBy }]) => claimedBy === account).map(([uuid]) => uuid);
    await this.deps.store.commit(claimed.map((key) => ({ ns: NODE_NAMESPACE.landings, key, delete: true })));
    for (const uuid of claimed) this.forget(uuid);
  }

  /** One that the view's owner has claimed. */
  own(view: AccountView, runs: LandingKind, uuid: string): LandingContent | undefined {
    const record = view.get('landing', recordId(uuid));
    return record?.runs === runs ? landingContent.parse(record) : undefined;
  }

  /** One that she has claimed, or a public one. Errors: `landings/not-found`, those of `answer`. */
  async get(
    caller: { account: string | undefined; view: AccountView | undefined },
    runs: LandingKind,
    uuid: string,
  ): Promise<{ content: LandingContent; isClaimed: boolean }> {
    const own = caller.view && this.own(caller.view, runs, uuid);
    if (own) return { content: own, isClaimed: true };
    return { content: await this.ask({ uuid, runs, account: caller.account }), isClaimed: false };
  }

  /**
   * From now on nobody else can have it. It is hers when `keep` has written it into her log; until then she may claim it
   * again. Errors: `landings/not-found`, those of `answer`.
   */
  async claim(
    { account, view }: { account: string; view: AccountView },
    runs: LandingKind,
    uuid: string,
    secret: string | undefined,
  ): Promise<LandingContent> {
    if (this.own(view, runs, uuid)) throw landingErrors('claimed', { uuid });
    return this.ask({ uuid, runs, account, claim: { secret } });
  }

  async keep(account: string, uuid: string, content: LandingContent): Promise<void> {
    const id = recordId(uuid);
    const payload = { id, uuid, claimedAt: this.deps.clock.now(), ...content };
    await this.deps.log.append(account, (view) =>
      view.get('landing', id) ? [] : [{ type: 'landing.claimed', payload }],
    );
  }

  /**
   * For the home of whoever asks, here or at another node. Undefined: this node does not have it.
   * Errors: `landings/must-claim`, `/claimed`, `/not-yours`, `/no-secret`, `/wrong-secret`.
   */
  async answer({ uuid, runs, account, claim }: LandingQuestion): Promise<LandingContent | undefined> {
    const { store, clock } = this.deps;
    const kept = this.kept.get(uuid);
    if (kept === undefined || kept.endsAt <= clock.now()) return undefined;
    const value = await store.get(NODE_NAMESPACE.landings, uuid);
    const found = value && readRow(value);
    if (!found || found.content.runs !== runs) return undefined;
    const isOthers = kept.claimedBy !== null && kept.claimedBy !== account;
    if (claim === undefined) {
      if (isOthers) throw landingErrors('not-yours', { uuid });
      if (!found.isPublic) throw landingErrors('must-claim', { uuid });
    } else {
      requireSecret(uuid, found, claim.secret);
      if (isOthers) throw landingErrors('claimed', { uuid });
    }
    if (found.isPublic) await this.renew(uuid, kept, found);
    else if (account !== undefined && kept.claimedBy === null) await this.giveTo(uuid, kept, found, account);
    return found.content;
  }

  private async ask(question: LandingQuestion): Promise<LandingContent> {
    const { uuid } = question;
    const here = await this.answer(question);
    if (here) return here;
    const node = nodeOf(uuid);
    const there = node === this.deps.ids.nodeNumber ? undefined : await this.deps.elsewhere().landing(node, question);
    if (there === undefined) throw landingErrors('not-found', { uuid });
    return there;
  }

  private async giveTo(uuid: string, kept: Kept, found: Row, account: string): Promise<void> {
    // Before the first await: of two at once only one gets it.
    kept.claimedBy = account;
    try {
      await this.put(uuid, { ...found, claimedBy: account });
    } catch (error) {
      kept.claimedBy = null;
      throw error;
    }
  }

  private async renew(uuid: string, kept: Kept, found: Row): Promise<void> {
    const endsAt = this.deps.clock.now() + LANDING_LIFE_MS;
    if (endsAt - kept.endsAt < RENEW_MS) return;
    kept.endsAt = endsAt;
    await this.put(uuid, { ...found, endsAt });
  }

  private put(uuid: string, value: Row): Promise<void> {
    return this.deps.store.commit([{ ns: NODE_NAMESPACE.landings, key: uuid, value: JSON.stringify(value) }]);
  }

  private requireRoom({ bytes, from }: { bytes: number; from: string }): void {
    const { roomBytes } = this.options;
    let same = bytes;
    if (this.bytes + bytes > roomBytes * ADDRESS_SHARE) {
      for (const one of this.kept.values()) if (one.from === from) same += one.bytes;
    }
    if (this.bytes + bytes > roomBytes || same > roomBytes * ADDRESS_SHARE) throw landingErrors('too-many');
  }

  private forgetOld(): StoreOp[] {
    const now = this.deps.clock.now();
    if (now - this.sweptAt < SWEEP_MS) return [];
    this.sweptAt = now;
    const over = [...this.kept].filter(([, { endsAt }]) => endsAt <= now).map(([uuid]) => uuid);
    for (const uuid of over) this.forget(uuid);
    return over.map((key) => ({ ns: NODE_NAMESPACE.landings, key, delete: true }));
  }

  private note(uuid: string, kept: Kept): void {
    this.kept.set(uuid, kept);
    this.bytes += kept.bytes;
  }

  private forget(uuid: string): void {
    this.bytes -= this.kept.get(uuid)?.bytes ?? 0;
    this.kept.delete(uuid);
  }
}

/** A random UUID whose last digits are the number of its node. */
export function uuidAt(node: number, random: Random): string {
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
  return derivedId(uuid, 'landing');
}

function requireSecret(uuid: string, { secret }: Row, given: string | undefined): void {
  if (secret === null) return;
  if (!given) throw landingErrors('no-secret', { uuid });
  if (!timingSafeEqual(Buffer.from(secret, 'hex'), digest(given))) throw landingErrors('wrong-secret', { uuid });
}

function readRow(value: Uint8Array): Row | undefined {
  return row.safeParse(readJson(value)).data;
}

function sizeOf(bytes: number): number {
  return Math.max(bytes, BYTES_MIN);
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
