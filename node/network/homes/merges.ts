/**
 * Entries of other nodes for accounts at home here: numbers that collide are settled, in favour of what is on the user's
 * screen, and whoever follows the account is told. One merge of an account at a time; the next one takes what came meanwhile. What fails is tried again, because
 * until then two items share a number and the client hides one.
 */
import { blobsNamedBy } from '../../../protocol/account/entries.js';
import type { Entry } from '../../../protocol/account/entry.js';
import type { NamedBlob } from '../../../protocol/account/kind.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { itemsIn } from '../../data/histories/item-walk.js';
import { settleHids } from './settle.js';
import type { RunStart, Unmerged } from './unmerged.js';

const RETRY_MS = 2000;

export interface MergesDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  /** Without it a crash forgets what was not merged yet. */
  unmerged?: Pick<Unmerged, 'left' | 'merged'>;
  /** At home here, and not just arriving. */
  isHere: (account: string) => boolean;
  /** `blobs`: what the new entries name. */
  onMerged: (account: string, blobs: readonly NamedBlob[]) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

/** What entries came in for. */
interface CameIn {
  runs: RunStart[];
  histories: Set<string>;
  /** Items that were made, or given a number, elsewhere. */
  items: Set<string>;
  /** By name; the size where an entry says it. */
  blobs: Map<string, NamedBlob>;
}

const NUMBERING = new Set(['dataset.created', 'collection.created', 'item.hid']);

export class Merges implements Part {
  private readonly background: Background;
  private readonly waiting = new Map<string, CameIn>();
  private readonly merging = new Set<string>();

  constructor(private readonly deps: MergesDeps) {
    this.background = new Background({ log: deps.logger });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** Takes up what was stored and not merged before this start. */
  resume(log: Pick<AccountLog, 'entry'>): void {
    this.background.run('take up merges', async (signal) => {
      for await (const { account, entries } of this.deps.unmerged?.left(log) ?? []) {
        if (signal.aborted) return;
        this.cameIn(account, entries);
      }
    });
  }

  /** `entries` are one run of a segment. */
  cameIn(account: string, entries: readonly Entry[]): void {
    const came: CameIn = this.waiting.get(account) ?? {
      runs: [],
      histories: new Set(),
      items: new Set(),
      blobs: new Map(),
    };
    came.runs.push(...entries.slice(0, 1));
    for (const entry of entries) {
      const { type, payload } = entry;
      for (const named of blobsNamedBy(entry))
        if (named.size || !came.blobs.has(named.blob)) came.blobs.set(named.blob, named);
      if (typeof payload.history === 'string') came.histories.add(payload.history);
      if (NUMBERING.has(type) && typeof payload.id === 'string') came.items.add(payload.id);
    }
    this.waiting.set(account, came);
    this.go(account);
  }

  /** All of it is about to be looked at: what comes in from now on is a merge. */
  forget(account: string): void {
    this.waiting.delete(account);
  }

  /** What waited while the account was arriving, or sealed. */
  go(account: string): void {
    if (this.merging.has(account) || !this.waiting.has(account)) return;
    this.merging.add(account);
    this.background.run('merge', async (signal) => {
      try {
        while (!signal.aborted && this.deps.isHere(account)) {
          const came = this.waiting.get(account);
          if (came === undefined) return;
          this.waiting.delete(account);
          try {
            await this.settle(account, came.histories, came.items);
            await this.deps.onMerged(account, [...came.blobs.values()]);
            await this.deps.unmerged?.merged(came.runs);
            this.deps.logger.info({ account }, 'what another node had of an account was merged');
          } catch (error) {
            const since = this.waiting.get(account);
            this.waiting.set(account, {
              runs: [...came.runs, ...(since?.runs ?? [])],
              histories: new Set([...came.histories, ...(since?.histories ?? [])]),
              items: new Set([...came.items, ...(since?.items ?? [])]),
              blobs: new Map([...came.blobs, ...(since?.blobs ?? [])]),
            });
            // Its next home settles it, or it goes on here when it is opened again.
            if (isDomainError(error, 'log/sealed') || signal.aborted) return;
            this.deps.logger.warn({ account, reason: describeError(error) }, 'a merge failed and is tried again');
            await sleep(this.deps.clock, RETRY_MS, signal).catch(() => {});
          }
        }
      } finally {
        this.merging.delete(account);
      }
    });
  }

  goAll(): void {
    for (const account of [...this.waiting.keys()]) this.go(account);
  }

  async settle(account: string, histories: ReadonlySet<string>, items: ReadonlySet<string> = new Set()): Promise<void> {
    if (histories.size === 0 && items.size === 0) return;
    const view = await this.deps.log.view(account);
    const slices = new Slices('reading what is merged');
    const all = new Set(histories);
    // A new number names its item, not the history.
    await slices.each(items, (id) => {
      const history = view.get('dataset', id)?.history ?? view.get('collection', id)?.history;
      if (history !== undefined) all.add(history);
    });
    // Settling takes one step, which then finds the records in memory.
    for (const history of all) await slices.each(itemsIn(view, history, 'dataset'), () => {});
    await this.deps.log.append(account, (now) => settleHids(now, all, items));
  }
}
