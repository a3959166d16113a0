/**
 * Replication as the rest of the node sees it: what is accepted, what is safe, what is at risk; and the watch over the
 * log that makes this node answerable for the blobs its users' entries name.
 */

import { blobsNamedBy } from '../../../protocol/account/entries.js';
import type { NamedBlob } from '../../../protocol/account/kind.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { contentOf } from '../../../protocol/account/records.js';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { PlacementPolicy } from '../../../protocol/placement/policy.js';
import { type Clock, nextTurn, sleep } from '../../../protocol/runtime/clock.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import type { DomainOf } from './holder-sets.js';
import { type Holders, holderOf, servingDomains, siblingDomains } from './holders.js';
import { type DurabilityCount, domainsOf, type Ledger } from './ledger.js';

export { blobsNamedBy };

export interface DatasetDurability {
  /** Safe: `copies` others have everything that is needed to show it again, its bytes and the entries that tell of it. */
  state: 'accepted' | 'safe' | 'at-risk';
  /** Other holders with a confirmed copy of every file. */
  holders: { peer: string; name: string; confirmedAt: number }[];
  copies: number;
}

export interface ReplicationStatus extends DurabilityCount {
  copies: number;
  /**
   * Entries that fewer than `copies` others have confirmed, or whose bytes are not counted yet: of this node's journals,
   * and of others for accounts at home here.
   */
  logAtRisk: number;
  paused: boolean;
}

const ITEMS_PER_STEP = 500;
const BLOBS_PER_TURN = 50;
const BLOBS_PER_TRACK = 5000;
/** A full disk is the usual reason. */
const RETRY_MS = 2000;

export class Replication implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  /** writer → last position of its journal, before whoever wrote it is answered. */
  private readonly ownLast = new Map<string, number>();
  private last: { status: ReplicationStatus; atMs: number } | undefined;

  constructor(
    private readonly deps: {
      log: AccountLog;
      ledger: Ledger;
      holders: Holders;
      blobs: { size(blob: BlobId): number | undefined };
      clock: Clock;
      logger: Logger;
      paused: () => boolean;
      placement?: Pick<PlacementPolicy, 'hasLocalOnly' | 'isLocalOnly'>;
      /** Counts what other nodes wrote for accounts at home here. */
      foreignAtRisk: (copies: number, domainOf: DomainOf) => number;
      isForeignSafe: (account: string, copies: number, domainOf: DomainOf) => boolean;
      /** Counts what only this node has and no entry names yet: accepted uploads, and results that await delivery to a home. */
      uploadsLeft?: () => number;
    },
    private readonly options: { copies: number },
  ) {
    this.background = new Background({ log: deps.logger });
    this.wakeup = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    // The listener stays after a stop, so that a write which ends during the stop still counts as at risk.
    this.deps.log.onApplied(({ own }) => {
      if (!own) return;
      const { writer, position } = this.deps.log.writtenBy(Number.POSITIVE_INFINITY);
      this.ownLast.set(writer, position);
      this.wakeup.wake();
    });
    await this.catchUp();
    this.background.run('track blobs', async (signal) => {
      let failures = 0;
      while (!signal.aborted) {
        try {
          await this.wakeup.wait(signal);
          await this.catchUp();
          failures = 0;
        } catch (error) {
          if (signal.aborted) return;
          failures += 1;
          this.deps.logger.error({ err: error, failures }, 'blobs could not be noted as to be copied; tried again');
          await sleep(this.deps.clock, RETRY_MS, signal).catch(() => {});
          this.wakeup.wake();
        }
      }
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /**
   * Answerable for what others wrote as well: after a take-over for everything that the account needs, after a merge for what
   * the new entries name. Gives the blobs that are new to the ledger, by and by: who has them already is not known yet. An
   * account may have half a million records, and its owner is at work meanwhile.
   */
  async *adopt(needed: Iterable<NamedBlob>, isHomeLost = false): AsyncGenerator<BlobId[], void, undefined> {
    let some = new Map<BlobId, number>();
    let looked = 0;
    const track = () => {
      const blobs = [...some].map(([blob, size]) => ({ blob, size }));
      return isHomeLost ? this.deps.ledger.inherit(blobs) : this.deps.ledger.track(blobs);
    };
    for (const { blob, size } of needed) {
      // A log may be the same bytes as a file, and only files have their size in the entry.
      if (size !== undefined || !some.has(blob)) some.set(blob, size ?? this.sizeOf(blob));
      looked += 1;
      if (looked % BLOBS_PER_TURN === 0) await nextTurn();
      if (some.size < BLOBS_PER_TRACK) continue;
      yield await track();
      some = new Map();
    }
    if (some.size > 0) yield await track();
  }

  status(): ReplicationStatus {
    const { copies } = this.options;
    const count = this.countFor(copies);
    count.atRisk.blobs += this.deps.uploadsLeft?.() ?? 0;
    const status = { ...count, copies, paused: this.deps.paused() };
    this.last = { status, atMs: this.deps.clock.monotonic() };
    return status;
  }

  /** The last status while it is that fresh. A new one looks at each account that has come from another home. */
  recentStatus(ageMaxMs: number): ReplicationStatus {
    const { last } = this;
    return last !== undefined && this.deps.clock.monotonic() - last.atMs <= ageMaxMs ? last.status : this.status();
  }

  /** The age of the oldest file that nobody else has; 0 when there is none. */
  lagMs(): number {
    return this.deps.ledger.count(1, this.blobDomains()).atRisk.oldestAgeMs;
  }

  /** What would be missed if this node went now: nobody else has it. Cheap to ask again and again. */
  onlyHere(): { changes: number; objects: number; bytes: number } {
    const domainOf = servingDomains(this.deps.holders);
    const { blobs, bytes } = this.deps.ledger.count(1, this.blobDomains()).atRisk;
    return { changes: this.logAtRisk(1, domainOf), objects: blobs, bytes };
  }

  /** Siblings confirm only local-only files (placement/local-files.ts), and count for those. */
  private blobDomains(): DomainOf {
    const { holders, placement } = this.deps;
    const [outside, inside] = [servingDomains(holders), siblingDomains(holders)];
    return placement?.hasLocalOnly ? (peer) => outside(peer) ?? inside(peer) : outside;
  }

  private countFor(copies: number): DurabilityCount & { logAtRisk: number } {
    const { ledger, holders } = this.deps;
    const domainOf = servingDomains(holders);
    return { ...ledger.count(copies, this.blobDomains()), logAtRisk: this.logAtRisk(copies, domainOf) };
  }

  private logAtRisk(copies: number, domainOf: DomainOf): number {
    const { ledger, foreignAtRisk } = this.deps;
    let logAtRisk = foreignAtRisk(copies, domainOf);
    for (const [writer, last] of this.ownLast) {
      // The bytes that an entry names are among those counted below once the cursor has passed it.
      const safe = Math.min(ledger.safeLogPosition(writer, copies, domainOf), ledger.cursor(writer));
      logAtRisk += Math.max(0, last - safe);
    }
    return logAtRisk;
  }

  /**
   * Per dataset: safe when every file of its content is, and the log as far as it tells of the dataset. One that is a link
   * never is: nobody has another copy of its file.
   */
  async durability(view: AccountView, dataset: DatasetRecord): Promise<DatasetDurability> {
    const content = contentOf(view, dataset);
    const copies = this.options.copies;
    if (content === undefined) return { state: 'accepted', holders: [], copies };
    const domainOf = servingDomains(this.deps.holders);
    const found = await this.deps.ledger.find(content.files.map(({ blob }) => blob));
    let common: Map<string, number> | undefined;
    let safe = content.linked === undefined;
    for (const { blob } of content.files) {
      const tracked = found.get(blob);
      const confirmed = new Map((tracked?.confirmations ?? []).map(({ peer, at }) => [peer, at]));
      if (tracked === undefined || domainsOf(tracked, this.blobDomains()).size < copies) safe = false;
      common = common === undefined ? confirmed : new Map([...common].filter(([peer]) => confirmed.has(peer)));
    }
    if (content.linked) common?.clear();
    const holders = [...(common ?? [])].map(([peer, confirmedAt]) => ({
      peer,
      name: holderOf(this.deps.holders, peer)?.domain ?? peer,
      confirmedAt,
    }));
    safe &&= this.isLogSafe(view.account, dataset.applied, domainOf);
    return { state: safe ? 'safe' : 'at-risk', holders, copies };
  }

  /**
   * Whether enough others have every entry that the account's view was folded from up to that time: a thing alone is not
   * shown again without the account and the history that it is in, and these are older.
   */
  private isLogSafe(account: string, applied: number, domainOf: DomainOf): boolean {
    const { log, ledger, isForeignSafe } = this.deps;
    const { copies } = this.options;
    if (!isForeignSafe(account, copies, domainOf)) return false;
    if (this.deps.placement?.isLocalOnly(account)) return true;
    const current = log.writtenBy(applied);
    const needed = new Map(this.ownLast).set(current.writer, current.position);
    return [...needed].every(([writer, position]) => ledger.safeLogPosition(writer, copies, domainOf) >= position);
  }

  /** For blobs whose entry does not say it. One that is not here yet is counted as a small one. */
  private sizeOf(blob: BlobId): number {
    return this.deps.blobs.size(blob) ?? 0;
  }

  /** Walks the own journals from where the ledger's cursor stands: exact also after a crash between entry and ledger. */
  private async catchUp(): Promise<void> {
    for (const { writer, last } of await this.deps.log.writers()) {
      this.ownLast.set(writer, last);
      let position = this.deps.ledger.cursor(writer);
      while (position < last) {
        const items = await this.deps.log.journal(writer, position + 1, ITEMS_PER_STEP);
        if (items.length === 0) break;
        const named: { blob: BlobId; size: number }[] = [];
        for (const { key, seq } of items) {
          const entry = await this.deps.log.entry(key, seq);
          if (entry !== undefined)
            for (const ref of blobsNamedBy(entry)) named.push({ ...ref, size: ref.size ?? this.sizeOf(ref.blob) });
        }
        position = items[items.length - 1]?.position ?? last;
        await this.deps.ledger.track(named, { writer, position });
      }
    }
  }
}
