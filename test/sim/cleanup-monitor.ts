/** Checks every removal by a clean-up rule against what users did and were told, in true time. */
import { RESTORED_NOTICE_SOURCE } from '../../node/accounts/notifications/schemas.js';
import { logEntrySchemas } from '../../protocol/account/entries.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { InvariantViolation } from './checks.js';
import type { NodeMachine } from './node-machine.js';
import type { SimResearcher } from './researcher.js';
import type { SimCluster } from './world.js';

export const NOT_EARLY = 'nothing is purged early or without its notice';
export const SIM_CLEANUP_MS = { purge: 20_000, expiry: 40_000, notice: 15_000 };

/** Each time is the earliest at which the event can have happened. */
export interface WatchedItem {
  id: string;
  owner: SimResearcher;
  /** Undefined for a history. */
  history?: WatchedItem | undefined;
  usedAt: number;
  deletedAt?: number | undefined;
  /** Whether a rule has deleted the history, and its owner has neither used nor deleted it since. */
  isExpired?: boolean;
  /** The node that has acknowledged the owner's own deletion. */
  deletedBy?: NodeMachine | undefined;
  /** When the owner was first mailed, or saw, a notice after the last use. */
  toldAt?: number | undefined;
  isShared?: boolean;
  /** The one user with whom an unpublished history is shared. */
  reader?: SimResearcher | undefined;
  readerErasedAt?: number;
  isPurged?: boolean;
}

export class CleanupMonitor {
  readonly items = new Map<string, WatchedItem>();
  /** When each institution switched its rules on. */
  readonly rulesSince = new Map<string | undefined, number>();
  readonly counts = { 'purge-deleted': 0, 'expire-unused': 0 };

  /** `now` leaves out the time in which all machines were off. */
  constructor(
    private readonly world: SimCluster,
    readonly now: () => number,
  ) {}

  watch(node: NodeMachine, log: AccountLog): void {
    log.onApplied(({ entries, own }) => {
      for (const { type, payload } of entries) {
        if (own && type === 'notification.received' && payload.source === RESTORED_NOTICE_SOURCE)
          this.checkRestoration(node, JSON.stringify(payload.content));
        if (!own || type !== 'cleanup.applied') continue;
        const { rule, histories, datasets } = logEntrySchemas[type].parse(payload);
        for (const id of [...datasets, ...histories]) {
          const item = this.items.get(id);
          const fault = item ? this.findFault(item, rule === 'purge-deleted') : 'is neither deleted nor announced';
          const what = `${node.name} applies ${rule} to ${id} of ${item?.owner.name}`;
          this.world.trace.step(what);
          this.counts[rule] += 1;
          if (fault) this.world.watch.report(new InvariantViolation(NOT_EARLY, `${what}, which ${fault}`, [node.name]));
          else if (item && rule === 'purge-deleted') item.isPurged = true;
          else if (item && item.deletedAt === undefined)
            Object.assign(item, { deletedAt: this.now(), isExpired: true });
        }
      }
    });
  }

  /** Notes that the owner has used an expired history, which must then not be purged before it has expired again. */
  noteRestored(history: WatchedItem): void {
    Object.assign(history, { isExpired: false, deletedAt: undefined, toldAt: undefined });
  }

  /** Another node may not have received the owner's deletion yet. */
  private checkRestoration(node: NodeMachine, notification: string): void {
    for (const { id, owner, deletedBy } of this.items.values()) {
      if (deletedBy !== node || !notification.includes(id)) continue;
      const what = `${node.name} restores ${id}, which ${owner.name} has deleted`;
      this.world.watch.report(new InvariantViolation("an owner's deletion stands", what, [node.name]));
    }
  }

  /** Notes that the owner of the histories that a text links to has got it. */
  noteTold(text: string): void {
    for (const item of this.items.values()) if (text.includes(item.id)) item.toldAt ??= this.now();
  }

  /** An erasure removes the shares with that user. Whole periods must follow. */
  noteErased(user: SimResearcher): void {
    for (const item of this.items.values())
      if (item.isShared && item.reader === user) Object.assign(item, { isShared: false, readerErasedAt: this.now() });
  }

  private findFault(item: WatchedItem, isPurge: boolean): string | undefined {
    const { owner, history = item } = item;
    const since = this.rulesSince.get(owner.institution);
    if (since === undefined) return 'belongs to an institution without rules';
    if (history.isShared) return 'is shared';
    const ageOf = (time = this.now()) => this.now() - Math.max(time, since, history.readerErasedAt ?? 0);
    const deletedMs = Math.max(ageOf(item.deletedAt), ageOf(history.deletedAt));
    if (isPurge) return deletedMs < SIM_CLEANUP_MS.purge ? `has been deleted for ${deletedMs} ms` : undefined;
    if (ageOf(item.usedAt) < SIM_CLEANUP_MS.expiry) return `was used ${ageOf(item.usedAt)} ms ago`;
    return ageOf(item.toldAt) < SIM_CLEANUP_MS.notice ? `had a notice of ${ageOf(item.toldAt)} ms` : undefined;
  }
}
