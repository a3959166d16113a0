/**
 * The repository's account log as the main thread sees it when a worker thread (log-thread-main.ts) verifies and
 * applies the entries. Queries read the store as usual. Whatever needs an account in memory is passed to the worker.
 */

import { fileURLToPath } from 'node:url';
import { type AccountLogSegmentKey, formatSegmentKey } from '../../protocol/account/entry.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS, type AccountRecordKind } from '../../protocol/account/kinds.js';
import type { AccountView } from '../../protocol/account/records.js';
import type { AccountLogEntriesAppliedEvent, AccountViewOptions } from '../../protocol/log/account-log.js';
import { createStoredEntryReader } from '../../protocol/log/entry-walk.js';
import { joinLongEntries } from '../../protocol/log/long-entries.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../protocol/log/namespaces.js';
import { CrossAccountWriteOrderJournal } from '../../protocol/log/own-journal.js';
import {
  type AccountLogSegmentPosition,
  decodeAccountLogEntry,
  type LogSegmentEntryBatch,
} from '../../protocol/log/segment.js';
import { type AccountLogDeps, type AccountLogOptions, StoreAccountLog } from '../../protocol/log/store-account-log.js';
import { MaterialisedAccountView } from '../../protocol/log/view.js';
import type { UsageRowsReader } from '../../protocol/ops/usage/collector.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { StoreThread } from '../../protocol/runtime/store/store-thread.js';
import {
  type AccountWithErasure,
  type LogThreadCalls,
  type LogThreadOwnerCalls,
  type LogThreadSettings,
  type NodeNames,
  RECEIVED_ENTRIES_MARKER,
  type ReceivedEntriesMarker,
} from './log-thread-calls.js';

export interface ThreadedAccountLogDeps extends AccountLogDeps {
  withReceived(key: AccountLogSegmentKey, node: string): KeyValueWriteOp[];
}

export interface ThreadedAccountLogOptions extends AccountLogOptions {
  /** The thread's script; by default log-thread-main.js beside this file. */
  entry?: string;
}

export class ThreadedAccountLog extends StoreAccountLog {
  private readonly thread: StoreThread<LogThreadCalls>;

  /** Opens the log on a store that has `share`, and starts the worker. */
  static async open(deps: ThreadedAccountLogDeps, options: ThreadedAccountLogOptions): Promise<ThreadedAccountLog> {
    const log = new ThreadedAccountLog(deps, options, await CrossAccountWriteOrderJournal.open(deps));
    await log.thread.start();
    return log;
  }

  private constructor(
    private readonly writable: ThreadedAccountLogDeps,
    { entry = fileURLToPath(new URL('./log-thread-main.js', import.meta.url)), ...options }: ThreadedAccountLogOptions,
    journal: CrossAccountWriteOrderJournal,
  ) {
    super({ ...writable, store: toReadOnlyStore(writable.store) }, options, journal);
    const { store, clock, log, trust } = writable;
    const handlers: LogThreadOwnerCalls = {
      blobsNeeded: (blobs) => this.needs.tell(blobs),
      rebuildsChanged: (status) => this.rebuilds.mirror(status),
      ownerOf: (id) => this.ownerOf(id),
    };
    this.thread = new StoreThread(
      { store: store as Required<KeyValueStore>, commit: (ops) => this.commitForWorker(ops), handlers, clock, log },
      { entry, settings: { ...options, coordinator: trust.self } satisfies LogThreadSettings },
    );
  }

  override interrupt(): void {
    this.thread.notify((worker) => worker.notify('interruptRebuilds'));
  }

  override async stop(): Promise<void> {
    await this.thread.stop();
    await super.stop();
  }

  override receive(run: LogSegmentEntryBatch): Promise<AccountLogSegmentPosition> {
    return this.thread.run((worker) => worker.call('receive', this.withErasure(run.key.account), run));
  }

  /** Returns a copy of the account's records, which does not follow later changes. */
  override async view(account: string, options?: AccountViewOptions): Promise<AccountView> {
    const kinds = options?.kinds ?? (Object.keys(ACCOUNT_RECORD_KIND_DEFINITIONS) as AccountRecordKind[]);
    const records = await this.thread.run((worker) => worker.call('records', this.withErasure(account), kinds));
    return new MaterialisedAccountView(account, records);
  }

  override unload(account: string): Promise<void> {
    return this.thread.run((worker) => worker.call('unload', this.withErasure(account)));
  }

  readonly readUsageRows: UsageRowsReader = (account, request, nameOf) =>
    this.thread.run(async (worker) => {
      // Reading changes nothing, so it is repeated in the rare case that the worker lacked a node's current name.
      for (let corrections: NodeNames = new Map(); ;) {
        const { names, ...rows } = await worker.call('readUsageRows', this.withErasure(account), request, corrections);
        if ([...names].every(([peer, name]) => name === nameOf(peer))) return rows;
        corrections = new Map(Array.from(names.keys(), (peer) => [peer, nameOf(peer)]));
      }
    });

  private withErasure(account: string): AccountWithErasure {
    return [account, this.writable.isErased(account)];
  }

  /** Commits the worker's operations with those of `withReceived`, which must be queued without an await in between. */
  private commitForWorker(sent: readonly KeyValueWriteOp[]): Promise<void> {
    const { store, withReceived } = this.writable;
    const markers = sent.filter(isMarker);
    const ops = sent.filter((op) => !isMarker(op));
    for (const { segment, node } of markers) ops.push(...withReceived(segment, node));
    return store.commit(ops).then(() => {
      for (const { segment } of markers) this.emit(this.createAppliedEvent(segment, ops));
    });
  }

  private createAppliedEvent(key: AccountLogSegmentKey, ops: KeyValueWriteOp[]): AccountLogEntriesAppliedEvent {
    const { rows } = this;
    const { store } = this.writable;
    return {
      account: key.account,
      own: false,
      // The entries are decoded on demand, because the coordinator's listeners need only the account.
      get entries() {
        const stored = ops.flatMap((op) =>
          op.ns === ACCOUNT_LOG_DB_NAMESPACES.entry && op.key.startsWith(formatSegmentKey(key)) && 'value' in op
            ? decodeAccountLogEntry(key, rows.entry(op.key, op.value as Uint8Array).bytes)
            : [],
        );
        return joinLongEntries(stored, createStoredEntryReader({ store, rows }, key));
      },
    };
  }
}

function isMarker(op: KeyValueWriteOp): op is ReceivedEntriesMarker {
  return op.ns === RECEIVED_ENTRIES_MARKER;
}

/** Keeps the inherited methods from writing, since a second writer would make the worker's cache wrong. */
function toReadOnlyStore(store: KeyValueStore): KeyValueStore {
  return {
    get: (ns, key) => store.get(ns, key),
    getSync: (ns, key) => store.getSync(ns, key),
    iterate: (ns, range) => store.iterate(ns, range),
    commit: () => Promise.reject(new Error("only the worker thread may write the repository's log")),
    onFailure: () => () => {},
    close: async () => {},
  };
}
