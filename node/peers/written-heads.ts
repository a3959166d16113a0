/**
 * Collects the segment heads and changed items that this node has not yet reported to the coordinator
 * (coordinator/repository/heads.ts).
 */

import { type ChangedAccountObjectRef, getChangedObjects } from '../../protocol/account/changed-objects.js';
import { formatSegmentKey } from '../../protocol/account/entry.js';
import { isJobProgress, isLocalJobStart } from '../../protocol/account/job-progress.js';
import {
  type AccountLogHead,
  HEARTBEAT_ACCOUNT_LOG_HEADS_MAX,
  HEARTBEAT_CHANGED_USER_ITEMS_MAX,
  HEARTBEAT_CHANGES_PER_ACCOUNT_MAX,
} from '../../protocol/calls/register.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';

/**
 * Maximum number of segments with unreported changes. Beyond it the oldest is dropped, and reported at its next change.
 */
const SEGMENTS_MAX = 50_000;

interface PendingHead extends Omit<AccountLogHead, 'things'> {
  /** The changed items, keyed by kind and id, with the most recently changed last. */
  things: Map<string, ChangedAccountObjectRef & { seq: number }>;
}

export class UnreportedAccountLogHeads implements LifecycleService {
  private readonly changed = new Map<string, PendingHead>();
  private release: (() => void) | undefined;

  constructor(
    private readonly deps: {
      accountLog: Pick<AccountLog, 'onApplied'>;
      /** `canWait` is set if the coordinator need not learn of the change at once. */
      onWritten: (canWait: boolean) => void;
    },
  ) {}

  async start(): Promise<void> {
    this.release = this.deps.accountLog.onApplied(({ account, entries, own }) => {
      // A start may wait for its push. If it were announced before a crash, every copy would look out of date.
      if (!own || isLocalJobStart(entries)) return;
      for (const entry of entries) {
        const { epoch, writer, seq } = entry;
        const key = formatSegmentKey({ account, epoch, writer });
        const written = this.changed.get(key) ?? { account, epoch, writer, seq, things: new Map() };
        this.changed.set(key, written);
        written.seq = seq;
        for (const thing of getChangedObjects(entry)) {
          const name = `${thing.kind}/${thing.id}`;
          written.things.delete(name);
          written.things.set(name, { ...thing, seq });
        }
        while (written.things.size > HEARTBEAT_CHANGES_PER_ACCOUNT_MAX)
          written.things.delete(written.things.keys().next().value as string);
      }
      if (this.changed.size > SEGMENTS_MAX) this.changed.delete(this.changed.keys().next().value as string);
      // Until a segment is announced, the repository assumes that a copy of the data folder may have written it.
      const isNewSegment = entries[0]?.seq === 1;
      const hasRoom = this.changed.size < HEARTBEAT_ACCOUNT_LOG_HEADS_MAX / 2;
      this.deps.onWritten(isJobProgress(entries) && !isNewSegment && hasRoom);
    });
  }

  async stop(): Promise<void> {
    this.release?.();
  }

  /**
   * Removes and returns up to `max` unreported segment heads, limited by the number of items that one heartbeat can
   * list.
   */
  take(max: number): AccountLogHead[] {
    const heads: AccountLogHead[] = [];
    let things = 0;
    for (const [key, written] of this.changed) {
      if (heads.length >= max || things + written.things.size > HEARTBEAT_CHANGED_USER_ITEMS_MAX) break;
      this.changed.delete(key);
      things += written.things.size;
      heads.push({ ...written, things: [...written.things.values()] });
    }
    return heads;
  }
}
