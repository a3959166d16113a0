/**
 * Which accounts stay in memory when not all of them fit. Memory is counted in records. An account that is being worked on
 * never goes. The others stand in three lines:
 *
 * - `passing`: read only for a pass over many accounts. These go first, the latest first, so that a pass pushes nobody out,
 *   and the next pass still finds as many as there was room for.
 * - `small`: the least recently used goes first. Reading one again takes milliseconds.
 * - `large`: reading one again may take seconds, so one that was used lately gives up only the records that it has read, and
 *   keeps its outlines. Together the large ones take at most half of the room away from the small ones.
 *
 * Rejected: one line for all. An account that does not fit would push everybody out, and then itself, at each request.
 */
import type { Clock } from '../runtime/clock.js';
import type { AccountState } from './account-state.js';

/** What is kept for an account beside its records and outlines takes the memory of about so many records. */
const ACCOUNT_WEIGHT = 8;
/** Each start of a node that writes to the account adds a segment. So many take the memory of a record. */
const SEGMENTS_PER_RECORD = 2;
/** An account with so many records is large, whatever the bound. */
const LARGE_RECORDS = 10_000;
/** A large account that nobody has asked for in this time is not open in a browser. */
const IN_USE_MS = 60_000;

interface Resident {
  readonly state: AccountState;
  line: Line;
  weight: number;
  usedAt: number;
}

/** In order of use, the latest last. */
class Line {
  readonly residents = new Set<Resident>();
  weight = 0;
}

export class Residents {
  private readonly all = new Map<string, Resident>();
  private readonly passing = new Line();
  private readonly small = new Line();
  private readonly large = new Line();
  /** Records are read after a view was handed out, so these accounts weigh more than was counted. */
  private readonly grown = new Set<string>();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'now'>; onEvicted: (state: AccountState) => void },
    private readonly options: { viewRecordsMax: number },
  ) {}

  get(account: string): AccountState | undefined {
    return this.all.get(account)?.state;
  }

  /** It is passing until it is `used`. */
  add(state: AccountState): void {
    const resident = { state, line: this.passing, weight: 0, usedAt: 0 };
    this.all.set(state.account, resident);
    this.passing.residents.add(resident);
    this.weigh(resident);
  }

  used(state: AccountState): void {
    const resident = this.all.get(state.account);
    if (resident === undefined) return;
    const isLarge = state.view.size >= Math.min(LARGE_RECORDS, this.options.viewRecordsMax / 2);
    leave(resident);
    resident.line = isLarge ? this.large : this.small;
    resident.line.residents.add(resident);
    resident.line.weight += resident.weight;
    resident.usedAt = this.deps.clock.now();
  }

  grew(account: string): void {
    this.grown.add(account);
  }

  /** Called when work on an account has ended: makes room if there is too little. */
  released(state: AccountState): void {
    const released = this.all.get(state.account);
    if (released?.state !== state) return;
    this.weigh(released);
    if (this.grown.size > 0) this.weighGrown();
    if (this.excess() <= 0) return;
    if (released.line === this.passing && state.users === 0) this.evict(released);
    this.evictFrom(this.passing, () => this.excess() > 0);
    const { viewRecordsMax } = this.options;
    this.lightenLarge(() => this.excess() > 0 && this.large.weight > viewRecordsMax / 2);
    this.evictFrom(this.small, () => this.excess() > 0 && this.small.weight > viewRecordsMax / 2);
  }

  remove(account: string): void {
    const resident = this.all.get(account);
    if (resident !== undefined) leave(resident);
    this.all.delete(account);
  }

  states(): AccountState[] {
    return Array.from(this.all.values(), ({ state }) => state);
  }

  clear(): void {
    for (const resident of this.all.values()) leave(resident);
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

  private evictFrom(line: Line, isTooFull: () => boolean): void {
    for (const resident of line.residents) {
      if (!isTooFull()) return;
      if (resident.state.users === 0) this.evict(resident);
    }
  }

  private lightenLarge(isTooFull: () => boolean): void {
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
    leave(resident);
    this.all.delete(resident.state.account);
    this.deps.onEvicted(resident.state);
  }
}

function leave(resident: Resident): void {
  resident.line.residents.delete(resident);
  resident.line.weight -= resident.weight;
}
