/**
 * Shares the main thread and the heap fairly among callers (decision 060). Input limits apply to one request; a share
 * covers all of a caller's requests.
 * Time: a caller's work starts one piece at a time, and yields to the event loop after each quantum. If others are
 * active, it also pauses for as long as it ran, because their requests need many loop iterations.
 * Memory: work that holds a large input occupies one of the caller's few slots until the request finishes.
 */
import { getHeapStatistics } from 'node:v8';
import { type Clock, sleep, yieldToEventLoop } from '../clock.js';
import { startDeadline } from '../waiting/deadline.js';
import { Semaphore } from '../waiting/semaphore.js';
import { inputLimitErrors } from './limits.js';

/**
 * Memory slots per caller, by kind. Acquire them in this order. Multipart forms and archives are separate because they
 * can take hours. The slots for images are shared by all callers, because the heap's limit does not cover their buffers.
 */
const SLOTS = { body: 2, multipart: 2, archive: 1, document: 1, export: 2, image: 2 } as const;
export type MemoryHeavyRequestKind = keyof typeof SLOTS;

const QUANTUM_MS = 50;
const PAUSE_MAX_MS = 1000;
/** How long a caller counts as active after its last request. */
const ACTIVE_MS = 1000;
export const QUEUED_REQUESTS_PER_CALLER_MAX = 1000;
/** Maximum wait for a slot. Long, because an earlier import by the same user may have gigabytes to read. */
export const MEMORY_HEAVY_REQUEST_WAIT_MS_MAX = 600_000;
const HEAP_PERCENT_MAX = 80;

/**
 * One request's handle to its caller's share of CPU time and memory. Methods throw `input/over-share` or
 * `input/low-memory`.
 */
export interface ApiCallerCpuAndMemoryShare {
  /** Waits for the caller's turn. The code that follows is charged to the caller until it waits for I/O or a timer. */
  turn(): Promise<void>;
  /** Waits for a slot, and keeps it until the request ends. */
  reserve(kind: MemoryHeavyRequestKind): Promise<void>;
}

/** A share without limits, for work that does not belong to a request. */
export const UNLIMITED_CPU_AND_MEMORY_SHARE: ApiCallerCpuAndMemoryShare = {
  turn: async () => {},
  reserve: async () => {},
};

export interface ApiCallerFairShareSchedulerDeps {
  clock: Clock;
  heapPercent?: () => number;
}

interface CallerState {
  name: string;
  /** Number of the caller's open requests and unfinished time slices. The caller's state is dropped at zero. */
  references: number;
  /** Main-thread time that this API caller has used in the current turn of the event loop. */
  usedMs: number;
  queues: Record<MemoryHeavyRequestKind | 'turn', Semaphore>;
}

export class ApiCallerFairShareScheduler {
  private readonly callers = new Map<string, CallerState>();
  private readonly imageSlots = new Semaphore(SLOTS.image, QUEUE);
  /** The most recent caller. With `previous`, it shows whether any other caller is active. */
  private latest = { name: '', at: Number.NEGATIVE_INFINITY };
  private previous = this.latest;

  constructor(private readonly deps: ApiCallerFairShareSchedulerDeps) {}

  /** Begins a request. After `close`, its waits are rejected, so that abandoned work stops. */
  open(name: string): ApiCallerCpuAndMemoryShare & { close(): void } {
    const caller = this.callers.get(name) ?? newCaller(name, this.imageSlots);
    this.callers.set(name, caller);
    caller.references += 1;
    if (this.latest.name !== name) this.previous = this.latest;
    this.latest = { name, at: this.deps.clock.monotonic() };
    const held = new Set<MemoryHeavyRequestKind>();
    let isClosed = false;
    const enter = async (kind: MemoryHeavyRequestKind | 'turn') => {
      const queue = caller.queues[kind];
      await (queue.taken === 0 ? queue.enter() : this.waitFor(queue));
      const needsMemory = kind !== 'turn' || held.size > 0;
      const isMemoryLow = needsMemory && (this.deps.heapPercent ?? heapPercent)() > HEAP_PERCENT_MAX;
      if (isClosed || isMemoryLow) queue.leave();
      if (isClosed) throw inputLimitErrors('over-share', { reason: 'the connection closed while the request waited' });
      if (isMemoryLow) throw inputLimitErrors('low-memory', { percent: HEAP_PERCENT_MAX });
      if (kind === 'turn') void this.charge(caller);
      else held.add(kind);
    };
    return {
      turn: () => enter('turn'),
      reserve: async (kind) => (held.has(kind) ? undefined : enter(kind)),
      close: () => {
        if (isClosed) return;
        isClosed = true;
        for (const kind of held) caller.queues[kind].leave();
        this.release(caller);
      },
    };
  }

  private async waitFor(queue: Semaphore): Promise<void> {
    const { signal, cancel } = startDeadline(this.deps.clock, MEMORY_HEAVY_REQUEST_WAIT_MS_MAX);
    try {
      await queue.enter(signal);
    } catch (error) {
      if (!signal.aborted) throw error;
      throw inputLimitErrors('over-share', {
        reason: `a request waited for ${MEMORY_HEAVY_REQUEST_WAIT_MS_MAX / 60_000} minutes`,
      });
    } finally {
      cancel();
    }
  }

  private async charge(caller: CallerState): Promise<void> {
    const { clock } = this.deps;
    const start = clock.monotonic();
    caller.references += 1;
    // A `nextTick` queued from a microtask runs after all microtasks, so this resumes once the caller's request is
    // waiting for I/O or a timer.
    await new Promise((resolve) => process.nextTick(resolve));
    const usedMs = caller.usedMs + clock.monotonic() - start;
    caller.usedMs = usedMs;
    const isOver = usedMs >= QUANTUM_MS;
    if (!isOver) caller.queues.turn.leave();
    await yieldToEventLoop();
    caller.usedMs = 0;
    if (isOver) {
      // Yield twice: another caller's new request needs one event loop turn to be accepted and one to be read.
      await yieldToEventLoop();
      await yieldToEventLoop();
      const other = this.latest.name === caller.name ? this.previous : this.latest;
      if (other.at > start - ACTIVE_MS) await sleep(clock, Math.min(usedMs, PAUSE_MAX_MS));
      caller.queues.turn.leave();
    }
    this.release(caller);
  }

  private release(caller: CallerState): void {
    caller.references -= 1;
    if (caller.references === 0) this.callers.delete(caller.name);
  }
}

const QUEUE = {
  max: QUEUED_REQUESTS_PER_CALLER_MAX,
  full: () =>
    inputLimitErrors('over-share', { reason: `${QUEUED_REQUESTS_PER_CALLER_MAX} of them are already waiting` }),
};

function newCaller(name: string, image: Semaphore): CallerState {
  const queues = {
    turn: new Semaphore(1, QUEUE),
    body: new Semaphore(SLOTS.body, QUEUE),
    multipart: new Semaphore(SLOTS.multipart, QUEUE),
    archive: new Semaphore(SLOTS.archive, QUEUE),
    document: new Semaphore(SLOTS.document, QUEUE),
    export: new Semaphore(SLOTS.export, QUEUE),
    image,
  };
  return { name, references: 0, usedMs: 0, queues };
}

function heapPercent(): number {
  const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics();
  return (100 * used) / limit;
}
