/**
 * The eviction policy of the account cache, with memory measured in records. Accounts in use are never evicted. The
 * others are in one of three queues:
 * - `passing`: loaded only for a scan. Evicted first, newest first, so that a scan displaces no active account and the
 *   next scan still gets cache hits.
 * - `small`: least recently used first. Reloading takes milliseconds.
 * - `large`: reloading may take seconds, so a recently used one drops its records but retains its index. Large accounts
 *   take at most half the capacity from small ones.
 * A single LRU queue was rejected: an oversized account would evict all others, and then itself, on every request.
 */
import type { Clock } from '../runtime/clock.js';
import type { InMemoryAccountLogState } from './account-state.js';

/** The fixed memory overhead of a cached account, in records. */
const ACCOUNT_WEIGHT = 8;
/** Number of segments that use as much memory as one record. Each start of a writing node adds a segment. */
const SEGMENTS_PER_RECORD = 2;
/** Number of records at which an account counts as large, regardless of the cache size. */
const LARGE_RECORDS = 10_000;
/** Idle time after which a large account is assumed not to be open in a browser. */
const IN_USE_MS = 60_000;

interface Resident {
  readonly state: InMemoryAccountLogState;
  line: LruQueue;
  weight: number;
  usedAt: number;
}

/** A queue of cached accounts, least recently used first. */
class LruQueue {
  readonly residents = new Set<Resident>();
  weight = 0;
}

export class AccountCacheEvictionPolicy {
  private readonly all = new Map<string, Resident>();
  private readonly passing = new LruQueue();
  private readonly small = new LruQueue();
  private readonly large = new LruQueue();
  /** Accounts that have loaded more records since their weight was last computed. */
  private readonly grown = new Set<string>();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'now'>; onEvicted: (state: InMemoryAccountLogState) => void },
    private readonly options: { viewRecordsMax: number },
  ) {}

  get(account: string): InMemoryAccountLogState | undefined {
    return this.all.get(account)?.state;
  }

  /** Caches an account as loaded only for a scan, so that it is evicted first, until `used` is called. */
  add(state: InMemoryAccountLogState): void {
    const resident = { state, line: this.passing, weight: 0, usedAt: 0 };
    this.all.set(state.account, resident);
    this.passing.residents.add(resident);
    this.weigh(resident);
  }

  used(state: InMemoryAccountLogState): void {
    const resident = this.all.get(state.account);
    if (resident === undefined) return;
    const isLarge = state.view.size >= Math.min(LARGE_RECORDS, this.options.viewRecordsMax / 2);
    dequeue(resident);
    resident.line = isLarge ? this.large : this.small;
    resident.line.residents.add(resident);
    resident.line.weight += resident.weight;
    resident.usedAt = this.deps.clock.now();
  }

  grew(account: string): void {
    this.grown.add(account);
  }

  /** Called when an operation on an account finishes. Evicts accounts if the cache is over its limit. */
  released(state: InMemoryAccountLogState): void {
    const released = this.all.get(state.account);
    if (released?.state !== state) return;
    this.weigh(released);
    if (this.grown.size > 0) this.weighGrown();
    if (this.excess() <= 0) return;
    if (released.line === this.passing && state.users === 0) this.evict(released);
    this.evictFrom(this.passing, () => this.excess() > 0);
    const { viewRecordsMax } = this.options;
    this.shrinkLarge(() => this.excess() > 0 && this.large.weight > viewRecordsMax / 2);
    this.evictFrom(this.small, () => this.excess() > 0 && this.small.weight > viewRecordsMax / 2);
  }

  remove(account: string): void {
    const resident = this.all.get(account);
    if (resident !== undefined) dequeue(resident);
    this.all.delete(account);
  }

  states(): InMemoryAccountLogState[] {
    return Array.from(this.all.values(), ({ state }) => state);
  }

  clear(): void {
    for (const resident of this.all.values()) dequeue(resident);
    this.all.clear();
    this.grown.clear();
  }

  private excess(): number {
    return this.passing.weight + this.small.weight + this.large.weight - this.options.viewRecordsMax;
  }

  private weigh(resident: Resident): void {
    const { view, segments } = resident.state;
    const weight = view.weight + Math.floor(segments.size / SEGMENTS_PER_RECORD) + ACCOUNT_WEIGHT;
    resident.line.weight += weight - resident.weight;
    resident.weight = weight;
  }

  private weighGrown(): void {
    for (const account of this.grown) {
      const resident = this.all.get(account);
      if (resident !== undefined) this.weigh(resident);
    }
    this.grown.clear();
  }

  private evictFrom(queue: LruQueue, isTooFull: () => boolean): void {
    for (const resident of queue.residents) {
      if (!isTooFull()) return;
      if (resident.state.users === 0) this.evict(resident);
    }
  }

  private shrinkLarge(isTooFull: () => boolean): void {
    const now = this.deps.clock.now();
    for (const resident of this.large.residents) {
      if (!isTooFull()) return;
      if (resident.state.users > 0) continue;
      if (Math.abs(now - resident.usedAt) >= IN_USE_MS) this.evict(resident);
      else {
        resident.state.view.forgetSaved();
        this.weigh(resident);
      }
    }
  }

  private evict(resident: Resident): void {
    dequeue(resident);
    this.all.delete(resident.state.account);
    this.deps.onEvicted(resident.state);
  }
}

function dequeue(resident: Resident): void {
  resident.line.residents.delete(resident);
  resident.line.weight -= resident.weight;
}
