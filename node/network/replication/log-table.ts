/**
 * Stores which log entries each holder has confirmed, for the ledger. Changes reach memory only after their fsync,
 * but the advance of a journal may be saved later. The namespaces, as key → value:
 * - `ledger.log`: writer/peer → JSON: position, storeId, at
 * - `ledger.foreign`: account/peer → JSON: storeId, digest, entries
 */
import { z } from 'zod';
import type { PositionWriter } from '../../../protocol/log/position-writer.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import type { FailureDomainLookup } from './holder-sets.js';

export interface AccountLogCopyConfirmation {
  position: number;
  storeId: string;
  at: number;
}

const size = z.number().int().nonnegative();
const logShape = z.object({ position: z.number().int().nonnegative(), storeId: z.string(), at: z.number() });
const foreignShape = z.object({ storeId: z.string(), digest: z.string(), entries: size });
type Foreign = z.output<typeof foreignShape>;

const NS_LOG = 'ledger.log';
const NS_FOREIGN = 'ledger.foreign';

export class LogConfirmationsTable {
  /** The confirmed journal positions, by writer and then by holder. */
  private readonly logs = new Map<string, Map<string, AccountLogCopyConfirmation>>();
  /** The confirmations of segments written by other nodes, by holder and then by account. */
  private readonly foreign = new Map<string, Map<string, Foreign>>();

  constructor(
    private readonly store: KeyValueStore,
    private readonly positions?: PositionWriter,
  ) {}

  async start(): Promise<void> {
    for await (const [key, bytes] of this.store.iterate(NS_LOG)) {
      const [writer, peer] = key.split('/') as [string, string];
      const confirmed = logShape.parse(parseStoredJson(bytes));
      getOrCreateMap(this.logs, writer).set(peer, confirmed);
    }
    for await (const [key, bytes] of this.store.iterate(NS_FOREIGN)) {
      const [account, peer] = key.split('/') as [string, string];
      const { success, data: confirmed } = foreignShape.safeParse(parseStoredJson(bytes));
      // Skip rows in an older format without an entry count; the holder is queried again.
      if (!success) continue;
      getOrCreateMap(this.foreign, peer).set(account, confirmed);
    }
  }

  /** Yields the holder and the store of every confirmation. */
  *stores(): Iterable<{ peer: string; storeId: string }> {
    for (const holders of this.logs.values()) for (const [peer, { storeId }] of holders) yield { peer, storeId };
    for (const [peer, accounts] of this.foreign) for (const { storeId } of accounts.values()) yield { peer, storeId };
  }

  journalAt(writer: string, peer: string): AccountLogCopyConfirmation | undefined {
    return this.logs.get(writer)?.get(peer);
  }

  foreignAt(account: string, peer: string): Foreign | undefined {
    return this.foreign.get(peer)?.get(account);
  }

  async saveJournal(writer: string, peer: string, confirmation: AccountLogCopyConfirmation): Promise<void> {
    const op = { ns: NS_LOG, key: `${writer}/${peer}`, value: JSON.stringify(confirmation) };
    const known = this.journalAt(writer, peer);
    const isAdvance = known?.storeId === confirmation.storeId && known.position < confirmation.position;
    if (isAdvance && this.positions) await this.positions.advance(op);
    else {
      this.positions?.discard(op.key);
      await this.store.commit([op]);
    }
    getOrCreateMap(this.logs, writer).set(peer, confirmation);
  }

  async saveForeign(account: string, peer: string, confirmation: Foreign): Promise<void> {
    await this.store.commit([{ ns: NS_FOREIGN, key: `${account}/${peer}`, value: JSON.stringify(confirmation) }]);
    getOrCreateMap(this.foreign, peer).set(account, confirmation);
  }

  /**
   * Returns the operations that delete a holder's confirmations, except those from the store `keepStoreId`. The caller
   * commits them together with those for the holder's blobs, and then calls `apply`.
   */
  prepareLapse(peer: string, keepStoreId: string | undefined) {
    const isGone = (one: { storeId: string } | undefined) => one !== undefined && one.storeId !== keepStoreId;
    const writers = [...this.logs].filter(([, holders]) => isGone(holders.get(peer)));
    const accounts = [...(this.foreign.get(peer) ?? [])].filter(([, one]) => isGone(one));
    const ops: KeyValueWriteOp[] = [];
    for (const [writer] of writers) ops.push({ ns: NS_LOG, key: `${writer}/${peer}`, delete: true });
    for (const { key } of ops) this.positions?.discard(key);
    for (const [account] of accounts) ops.push({ ns: NS_FOREIGN, key: `${account}/${peer}`, delete: true });
    const apply = () => {
      for (const [, holders] of writers) holders.delete(peer);
      for (const [account] of accounts) this.foreign.get(peer)?.delete(account);
    };
    return { ops, apply, hasJournals: writers.length > 0 };
  }

  safeForeignEntries(account: string, copies: number, domainOf: FailureDomainLookup): number {
    const best = new Map<string, number>();
    for (const [peer, accounts] of this.foreign) {
      const domain = domainOf(peer);
      const entries = accounts.get(account)?.entries;
      if (domain !== undefined && entries !== undefined) best.set(domain, Math.max(best.get(domain) ?? 0, entries));
    }
    return getQuorumValue(best, copies);
  }

  safePosition(writer: string, copies: number, domainOf: FailureDomainLookup): number {
    const best = new Map<string, number>();
    for (const [peer, { position }] of this.logs.get(writer) ?? []) {
      const domain = domainOf(peer);
      if (domain !== undefined) best.set(domain, Math.max(best.get(domain) ?? 0, position));
    }
    return getQuorumValue(best, copies);
  }
}

/** Returns the highest log position or entry count that at least `copies` failure domains have confirmed. */
function getQuorumValue(best: ReadonlyMap<string, number>, copies: number): number {
  return [...best.values()].sort((a, b) => b - a)[copies - 1] ?? 0;
}

function getOrCreateMap<K, V>(maps: Map<string, Map<K, V>>, name: string): Map<K, V> {
  let found = maps.get(name);
  if (found === undefined) {
    found = new Map();
    maps.set(name, found);
  }
  return found;
}
