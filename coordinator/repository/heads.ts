/**
 * Tracks the log position that each node reports for each account. Compared with the repository, this shows which
 * changes are stranded on a crashed node, so that users can be told. It is held only in memory: after a restart,
 * earlier changes are unknown until their node delivers them.
 */

import {
  type ChangedAccountObjectRef,
  type ChangedUserItemCounts,
  countChangedObjects,
} from '../../protocol/account/changed-objects.js';
import { type AccountLogSegmentKey, formatSegmentKey } from '../../protocol/account/entry.js';
import type { AccountLogHead } from '../../protocol/calls/register.js';
import type { VersionVector } from '../../protocol/log/segment.js';

const ACCOUNTS_MAX = 100_000;
/** Maximum segments tracked per account. Frequent restarts create many; the latest are retained. */
const SEGMENTS_PER_ACCOUNT_MAX = 64;

/** Maximum changed items tracked per segment. The latest are retained, since older ones are usually replicated. */
const ITEMS_PER_SEGMENT_MAX = 200;

interface Head {
  peer: string;
  seq: number;
  /** The items changed in this segment, or undefined if the node does not report them. */
  things: Map<string, ChangedAccountObjectRef & { seq: number }> | undefined;
}

export interface UnreplicatedAccountChangeCounts {
  /** Number of changed items, or of log entries if the node did not report items. */
  changes: number;
  things: ChangedUserItemCounts;
}

export class NodeAccountLogPositionTracker {
  /** Account → segment → head, ordered from least to most recently reported. */
  private readonly accounts = new Map<string, Map<string, Head>>();

  observe(peer: string, heads: readonly AccountLogHead[]): void {
    for (const { seq, things, ...key } of heads) {
      const segments = this.accounts.get(key.account) ?? new Map<string, Head>();
      this.accounts.delete(key.account);
      this.accounts.set(key.account, segments);
      const name = formatSegmentKey(key);
      const known = segments.get(name);
      if (known === undefined || known.seq < seq) {
        segments.set(name, { peer, seq, things: things && mergeItems(known?.things, things) });
      }
      const oldest = segments.keys().next().value;
      if (segments.size > SEGMENTS_PER_ACCOUNT_MAX && oldest !== undefined) segments.delete(oldest);
    }
    while (this.accounts.size > ACCOUNTS_MAX) this.accounts.delete(this.accounts.keys().next().value as string);
  }

  /** Whether the registered process of this peer has reported writing the segment. */
  isToldBy(peer: string, key: AccountLogSegmentKey): boolean {
    return this.accounts.get(key.account)?.get(formatSegmentKey(key))?.peer === peer;
  }

  /** The last seq of each segment that this peer has announced for the account. */
  announcedBy(peer: string, account: string): Record<string, number> {
    const own = [...(this.accounts.get(account) ?? [])].filter(([, head]) => head.peer === peer);
    return Object.fromEntries(own.map(([segment, { seq }]) => [segment, seq]));
  }

  /** Returns, by PeerId, the user-visible changes that nodes have reported and that `vector` lacks. */
  missing(account: string, vector: VersionVector): Map<string, UnreplicatedAccountChangeCounts> {
    const lacking = new Map<string, { unnamed: number; things: ChangedAccountObjectRef[] }>();
    for (const [segment, { peer, seq, things }] of this.accounts.get(account) ?? []) {
      const has = vector[segment]?.seq ?? 0;
      if (seq <= has) continue;
      const lacks = lacking.get(peer) ?? { unnamed: 0, things: [] };
      lacking.set(peer, lacks);
      if (things === undefined) lacks.unnamed += seq - has;
      else for (const thing of things.values()) if (thing.seq > has) lacks.things.push(thing);
    }
    const missing = new Map<string, UnreplicatedAccountChangeCounts>();
    for (const [peer, { unnamed, things }] of lacking) {
      const counts = countChangedObjects(things);
      const changes = unnamed + Object.values(counts).reduce((sum, count) => sum + count, 0);
      if (changes > 0) missing.set(peer, { changes, things: counts });
    }
    return missing;
  }
}

function mergeItems(
  known: Head['things'],
  updates: readonly (ChangedAccountObjectRef & { seq: number })[],
): Map<string, ChangedAccountObjectRef & { seq: number }> {
  const things = known ?? new Map<string, ChangedAccountObjectRef & { seq: number }>();
  for (const thing of updates) {
    const name = `${thing.kind}/${thing.id}`;
    things.delete(name);
    things.set(name, thing);
  }
  while (things.size > ITEMS_PER_SEGMENT_MAX) things.delete(things.keys().next().value as string);
  return things;
}
