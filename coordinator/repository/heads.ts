/**
 * Tracks the log position that each node reports for each account. Compared with the repository, this shows which
 * changes are stranded on a crashed node, so that users can be told. It is held in memory, and
 * stranded-heads.ts stores the part that must survive a restart.
 */

import {
  type ChangedAccountObjectRef,
  type ChangedUserItemCounts,
  countChangedObjects,
} from '../../protocol/account/changed-objects.js';
import { type AccountLogSegmentKey, formatSegmentKey } from '../../protocol/account/entry.js';
import { type AccountLogHead, HEARTBEAT_CHANGES_PER_ACCOUNT_MAX } from '../../protocol/calls/register.js';
import type { VersionVector } from '../../protocol/log/segment.js';

const ACCOUNTS_MAX = 100_000;
/** Maximum segments tracked per account. Frequent restarts create many; the latest are retained. */
const SEGMENTS_PER_ACCOUNT_MAX = 64;

/** Maximum changed items tracked per segment. The latest are retained, since older ones are usually replicated. */
const ITEMS_PER_SEGMENT_MAX = 200;

/**
 * A limit for the whole network, of about 100 MB. The limits above multiply to far more than a heap holds. What was
 * reported longest ago is dropped first, since it has usually been replicated. The positions stay, because they show
 * whether a copy lacks a revocation.
 */
const TOTAL_LIMITS = { itemsMax: 400_000 };

/** Limits of what is stored in one member's record. Further changes are counted in log entries, or not at all. */
const STORED_LIMITS = { headsMax: 2000, itemsMax: 2000 };

interface Head {
  key: AccountLogSegmentKey;
  peer: string;
  seq: number;
  /** The items of the entries up to this one were dropped. */
  unlistedUntil: number;
  /** The items changed in this segment, or undefined if the node does not report them or they were dropped. */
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
  /** The heads that list items, ordered from least to most recently reported. */
  private readonly itemised = new Set<Head>();
  /** Each peer's heads that the repository is not known to have. */
  private readonly undelivered = new Map<string, Set<Head>>();
  private itemCount = 0;

  constructor(private readonly limits = TOTAL_LIMITS) {}

  observe(peer: string, heads: readonly AccountLogHead[]): void {
    for (const { seq, things, ...key } of heads) {
      const segments = this.accounts.get(key.account) ?? new Map<string, Head>();
      this.accounts.delete(key.account);
      this.accounts.set(key.account, segments);
      const name = formatSegmentKey(key);
      const known = segments.get(name);
      if (known === undefined || known.seq < seq) {
        const earlier = known && this.takeItems(known);
        if (known) this.undelivered.get(known.peer)?.delete(known);
        const head = {
          key,
          peer,
          seq,
          unlistedUntil: known?.unlistedUntil ?? 0,
          things: things && mergeItems(earlier, things),
        };
        segments.set(name, head);
        this.undelivered.set(peer, (this.undelivered.get(peer) ?? new Set<Head>()).add(head));
        if (head.things?.size) this.itemised.add(head);
        this.itemCount += head.things?.size ?? 0;
      }
      this.trimSegments(segments, SEGMENTS_PER_ACCOUNT_MAX);
    }
    this.trim();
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
    for (const [segment, { peer, seq, unlistedUntil, things }] of this.accounts.get(account) ?? []) {
      const has = vector[segment]?.seq ?? 0;
      if (seq <= has) continue;
      const lacks = lacking.get(peer) ?? { unnamed: 0, things: [] };
      lacking.set(peer, lacks);
      lacks.unnamed += Math.max(0, (things === undefined ? seq : unlistedUntil) - has);
      for (const thing of things?.values() ?? []) if (thing.seq > has) lacks.things.push(thing);
    }
    const missing = new Map<string, UnreplicatedAccountChangeCounts>();
    for (const [peer, { unnamed, things }] of lacking) {
      const counts = countChangedObjects(things);
      const changes = unnamed + Object.values(counts).reduce((sum, count) => sum + count, 0);
      if (changes > 0) missing.set(peer, { changes, things: counts });
    }
    return missing;
  }

  /** Returns the peer's heads that the repository lacks, in the form that `observe` takes. */
  async listUndelivered(
    peer: string,
    vectorOf: (account: string) => Promise<VersionVector>,
  ): Promise<AccountLogHead[]> {
    const found: AccountLogHead[] = [];
    let items = 0;
    for (const head of [...(this.undelivered.get(peer) ?? [])]) {
      if (found.length >= STORED_LIMITS.headsMax) break;
      const { key, seq, unlistedUntil, things } = head;
      const has = (await vectorOf(key.account))[formatSegmentKey(key)]?.seq ?? 0;
      if (seq <= has) {
        this.undelivered.get(peer)?.delete(head);
        continue;
      }
      const lacking = unlistedUntil <= has ? things && [...things.values()].filter((one) => one.seq > has) : undefined;
      const room = Math.min(HEARTBEAT_CHANGES_PER_ACCOUNT_MAX, STORED_LIMITS.itemsMax - items);
      const listed = lacking !== undefined && lacking.length <= room ? lacking : undefined;
      items += listed?.length ?? 0;
      found.push({ ...key, seq, things: listed });
    }
    return found;
  }

  /** Forgets the changes that the peer has announced and never delivered. */
  forget(peer: string): void {
    for (const head of this.undelivered.get(peer) ?? []) {
      this.takeItems(head);
      this.accounts.get(head.key.account)?.delete(formatSegmentKey(head.key));
    }
    this.undelivered.delete(peer);
  }

  private trim(): void {
    for (const [account, segments] of this.accounts) {
      if (this.accounts.size <= ACCOUNTS_MAX) break;
      this.trimSegments(segments, 0);
      this.accounts.delete(account);
    }
    for (const head of this.itemised) {
      if (this.itemCount <= this.limits.itemsMax) break;
      head.unlistedUntil = head.seq;
      this.takeItems(head);
    }
  }

  private trimSegments(segments: Map<string, Head>, segmentsMax: number): void {
    for (const [name, head] of segments) {
      if (segments.size <= segmentsMax) break;
      this.takeItems(head);
      this.undelivered.get(head.peer)?.delete(head);
      segments.delete(name);
    }
  }

  /** Removes and returns a head's items. Its missing changes are then counted in log entries. */
  private takeItems(head: Head): Head['things'] {
    const { things } = head;
    this.itemCount -= things?.size ?? 0;
    this.itemised.delete(head);
    head.things = undefined;
    return things;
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
