/**
 * Keeps the standby's copy of the directory current. Changes are saved in one batch each time the copy has caught up,
 * so the store always holds a state that the active coordinator once had, and can be promoted at any moment.
 */

import type {
  CoordinatorDirectoryRow,
  StandbyChangeFeedPollRequest,
  StandbyFeedCursor,
  StandbyFeedLag,
} from '../../protocol/calls/standby.js';
import { splitIntoStandbySyncPages, standbyErrors, standbyReplicationCalls } from '../../protocol/calls/standby.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { KeyValueStore, KeyValueWriteOp, StoreKeyRange } from '../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { isSerialNumberCounterWrite, mergeSerialNumberCounters } from '../directory/counters.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import type { TombstoneAndDataRuleMergeDeps } from './rows.js';
import {
  isRowReplicatedToStandby,
  iterateReplicatedRows,
  mergeTombstoneOrDataPlacementRule,
  STANDBY_MERGED_NAMESPACES,
  STANDBY_REPLICATED_NAMESPACES,
} from './rows.js';

export interface StandbyAccountDirectoryReplicaDeps extends TombstoneAndDataRuleMergeDeps {
  host: Pick<P2pHost, 'openStream'>;
  seat: CoordinatorRoleAndListTracker;
  store: KeyValueStore;
  clock: Clock;
}

/** Timeout of one poll. On a slow link, a page of changes can take longer than a heartbeat interval. */
const POLL_TIMEOUT_MS = 10_000;

export class StandbyAccountDirectoryReplica {
  /** The status in the active coordinator's latest response. */
  heard: { atMs: number; hasAuthority: boolean; repositoryLag: StandbyFeedLag } | undefined;
  /** When the replica was last fully up to date. */
  caughtUpAtMs: number | undefined;
  private cursor: StandbyFeedCursor | undefined;

  constructor(private readonly deps: StandbyAccountDirectoryReplicaDeps) {}

  /**
   * Acknowledges the directory changes saved so far, long-polls the active coordinator for new ones, and saves them.
   */
  async advance(signal: AbortSignal): Promise<void> {
    const { host, key, seat, clock } = this.deps;
    let pending: CoordinatorDirectoryRow[] = [];
    let poll: StandbyChangeFeedPollRequest = { after: this.cursor, isStored: true };
    for (let more = true; more;) {
      const page = await runWithTimeout(clock, POLL_TIMEOUT_MS, signal, (limit) =>
        callPeer(host, key.peerId, standbyReplicationCalls.directory, poll, limit),
      );
      await seat.hear(page.roster);
      if (seat.check(page.roster).term < seat.term) throw standbyErrors('superseded', { term: seat.term });
      this.heard = { atMs: clock.monotonic(), hasAuthority: page.hasAuthority, repositoryLag: page.repositoryLag };
      if (page.items === null) pending = await this.compareAll(signal);
      else pending.push(...page.items);
      poll = { after: page.next, isStored: false };
      more = page.more;
    }
    await this.save(pending);
    if (!seat.hasCopy) await seat.note({ hasCopy: true });
    this.cursor = poll.after;
    this.caughtUpAtMs = clock.monotonic();
  }

  /**
   * Compares all directory rows with the active coordinator's, and returns those that differ. Changes made meanwhile,
   * including merges, arrive through the change feed.
   */
  private async compareAll(signal: AbortSignal): Promise<CoordinatorDirectoryRow[]> {
    const { host, key, seat, clock } = this.deps;
    const pending: CoordinatorDirectoryRow[] = [];
    this.caughtUpAtMs = undefined;
    for (const ns of STANDBY_REPLICATED_NAMESPACES) {
      for (let after: string | undefined = ''; after !== undefined;) {
        const { rows }: { rows: CoordinatorDirectoryRow[] } = await callPeer(
          host,
          key.peerId,
          standbyReplicationCalls.rows,
          { ns, after },
          signal,
        );
        if (this.heard) this.heard.atMs = clock.monotonic();
        const last: string | undefined = rows.at(-1)?.key;
        for (const row of await this.compare(ns, { gt: after, lte: last }, rows, signal)) pending.push(row);
        // The first copy of the directory need not be saved atomically, because the standby cannot be promoted until it
        // is complete.
        if (!seat.hasCopy) await this.save(pending.splice(0));
        after = last;
      }
    }
    return pending;
  }

  /**
   * Returns the directory rows in a key range that differ from the active coordinator's. Local rows about to be
   * replaced are first sent to it for merging, as they may be the only copy.
   */
  private async compare(
    ns: string,
    range: StoreKeyRange,
    theirs: CoordinatorDirectoryRow[],
    signal: AbortSignal,
  ): Promise<Iterable<CoordinatorDirectoryRow>> {
    const { host, key, store } = this.deps;
    const changes = new Map(theirs.map((row) => [row.key, row]));
    const replaced: CoordinatorDirectoryRow[] = [];
    for await (const own of iterateReplicatedRows(store, ns, range)) {
      const other = changes.get(own.key) ?? { ...own, value: null };
      if (other.value === own.value) changes.delete(own.key);
      else {
        changes.set(own.key, other);
        if (STANDBY_MERGED_NAMESPACES.includes(ns)) replaced.push(own);
      }
    }
    for await (const rows of splitIntoStandbySyncPages(replaced))
      await callPeer(host, key.peerId, standbyReplicationCalls.merge, { rows }, signal);
    return changes.values();
  }

  private async save(rows: readonly CoordinatorDirectoryRow[]): Promise<void> {
    const { store } = this.deps;
    const ops: KeyValueWriteOp[] = [];
    for (const row of new Map(rows.map((one) => [`${one.ns}/${one.key}`, one])).values()) {
      if (!isRowReplicatedToStandby(row) || (await mergeTombstoneOrDataPlacementRule(this.deps, row))) continue;
      const { ns, key, value } = row;
      if (value === null) ops.push({ ns, key, delete: true });
      else
        ops.push({
          ns,
          key,
          value: isSerialNumberCounterWrite({ ns, key, value })
            ? mergeSerialNumberCounters(await store.get(ns, key), value)
            : value,
        });
    }
    await store.commit(ops);
  }
}
