/**
 * Writes the members' records. A registration or a completed drain takes effect in memory only once it is on disk, and
 * heartbeats save the same row meanwhile. Such a change is therefore staged, and every write includes the staged ones.
 */
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { PeerRecord } from './peer.js';

/** A pure change to a record. It must accept any record, because others may change the record while it is staged. */
export type PeerRecordChange = (record: PeerRecord) => PeerRecord;

export class PeerRecordWriter {
  /** The changes that are being saved, in the order of their commits. */
  private readonly staged = new Set<{ peerId: string; change: PeerRecordChange }>();

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'commit'>; log: Logger }) {}

  /** Adds the change to the peer's writes, until the returned function is called after its commit has ended. */
  stage(peerId: string, change: PeerRecordChange): () => void {
    const staged = { peerId, change };
    this.staged.add(staged);
    return () => void this.staged.delete(staged);
  }

  /** Returns the operation that saves the record with its staged changes. Commit it without awaiting anything first. */
  op(record: PeerRecord): KeyValueWriteOp {
    let saved = record;
    for (const { peerId, change } of this.staged) if (peerId === record.peerId) saved = change(saved);
    return { ns: COORDINATOR_STORE_NAMESPACES.peers, key: record.peerId, value: JSON.stringify(saved) };
  }

  /**
   * Saves a record in the background. Only for changes that are reported again after a crash (state, URL, revocation, a
   * reopened drain); registrations and completed drains must be awaited.
   */
  persist(record: PeerRecord, store = this.deps.store): void {
    store.commit([this.op(record)]).catch((error: unknown) => {
      this.deps.log.warn({ peer: record.peerId, err: error }, 'failed to save a peer record');
    });
  }
}
