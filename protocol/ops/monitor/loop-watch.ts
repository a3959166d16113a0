/**
 * Reports which work blocked the event loop (docs/operate/monitoring.md, decision 051).
 *
 * Marks divide the main thread's time into spans. A mark is set when a handler starts, a response is sent, named work
 * starts or finishes, a callback returns, or the monitor's timer fires. A span whose CPU time exceeds the threshold is
 * attributed to the work marked in the same callback. Work that resumed after an `await` has no such mark, so its span
 * goes to the work that finishes right after it, or else to the only request in flight.
 *
 * Any mark starts the timer. It stops when no request is in flight and the thread was idle since the previous tick.
 * Async hooks would slow down every promise, and a permanent timer would keep an idle node awake.
 */
import type { ServerResponse } from 'node:http';
import type { Cancel, Clock } from '../../runtime/clock.js';
import type { EventLoopCpuTimeProbe, EventLoopCpuTimeProbeFactory } from '../../runtime/event-loop.js';
import type { Logger } from '../../runtime/logging/logger.js';
import type { EventLoopTaskMark } from '../../runtime/work-marks.js';
import type { Metrics } from './metrics.js';
import type { EventLoopMonitorOptions } from './options.js';

export interface EventLoopBlockerReporterDeps {
  clock: Pick<Clock, 'monotonic' | 'after'>;
  log: Pick<Logger, 'info' | 'warn'>;
  open: EventLoopCpuTimeProbeFactory | undefined;
  metrics: Metrics | undefined;
}

/** Interval of the event loop monitor's timer, which limits how much unrelated work one measurement can include. */
const TICK_MS = 10;
/** Minimum interval between the event loop monitor's readings of CPU time. */
const READ_EVERY_MS = 2;
const IDLE_CPU_MS = TICK_MS / 10;
const LOG_INTERVAL_MS = 60_000;
/** Blocking time from which a warning is logged, because peers start to miss heartbeats. */
const WARN_MS = 1000;
const NAMES_MAX = 200;
const NAMES_LOGGED_MAX = 5;
const UNKNOWN = 'unknown';
const IDS = /\b[A-Za-z0-9]{40,}|\b[0-9a-f]{16,}\b/g;

interface BlockingStats {
  times: number;
  ms: number;
  toldAt: number;
  untold: number;
}

export class EventLoopBlockerReporter {
  private loop: EventLoopCpuTimeProbe | undefined;
  private cancelTick: Cancel | undefined;
  private readAt = 0;
  private cpuMs = 0;
  private cpuAtTickMs = 0;
  /** Name of the task to which the current event loop callback is attributed. */
  private running: string | undefined;
  /** Number of in-flight requests by name. The names are route patterns, so the map stays small. */
  private readonly underWay = new Map<string, number>();
  private readonly holds = new Map<string, BlockingStats>();

  constructor(
    private readonly deps: EventLoopBlockerReporterDeps,
    private readonly options: Partial<EventLoopMonitorOptions>,
  ) {
    const each = (value: (holds: BlockingStats) => number) => () =>
      Array.from(this.holds, ([name, holds]) => [[name], value(holds)] as const);
    deps.metrics?.totals(
      'galaxy_event_loop_holds_total',
      'Number of times that one task blocked the event loop for longer than eventLoop.heldMs.',
      ['work'],
      each(({ times }) => times),
    );
    deps.metrics?.totals(
      'galaxy_event_loop_held_seconds_total',
      'CPU time of the tasks that blocked the event loop for longer than eventLoop.heldMs.',
      ['work'],
      each(({ ms }) => ms / 1000),
    );
  }

  start(): void {
    this.loop ??= this.deps.open?.((mark) => this.onMark(mark));
  }

  stop(): void {
    this.cancelTick?.();
    this.cancelTick = undefined;
    this.loop?.close();
    this.loop = undefined;
  }

  /** Marks the start of a request's handler. `name` must not contain client input. */
  handles(name: string, response: Pick<ServerResponse, 'once' | 'destroyed'>, hasBody: boolean): void {
    // Attribute the CPU time just used to this request if it has a body, which has just been parsed.
    if (!this.closeSpan(this.running ?? (hasBody ? name : undefined))) return;
    this.enter(name);
    // A destroyed response never emits `close`, so it would count as in flight for ever.
    if (response.destroyed) return;
    this.underWay.set(name, (this.underWay.get(name) ?? 0) + 1);
    response.once('close', () => {
      const left = (this.underWay.get(name) ?? 1) - 1;
      if (left > 0) this.underWay.set(name, left);
      else this.underWay.delete(name);
    });
  }

  /** Marks that a request's response has just been produced. */
  answers(name: string): void {
    this.closeSpan(name);
  }

  private onMark({ name, edge }: EventLoopTaskMark): void {
    // If the current event loop callback is already attributed to a task, nested work counts towards that task.
    if (this.running !== undefined) return;
    if (edge === 'ends') this.closeSpan(name);
    else if (this.closeSpan(undefined)) this.enter(name);
  }

  private enter(name: string): void {
    if (this.running === undefined) this.loop?.afterCallback(this.leave);
    this.running = name;
  }

  private readonly leave = (): void => {
    this.closeSpan(this.running);
    this.running = undefined;
  };

  /**
   * Finishes the current interval of measured CPU time, attributing it to the task `owner` if known. Returns false if
   * monitoring is off.
   */
  private closeSpan(owner: string | undefined): boolean {
    const { loop } = this;
    const heldMs = this.options['eventLoop.heldMs'] ?? 0;
    if (loop === undefined || heldMs === 0) return false;
    const now = this.deps.clock.monotonic();
    const isAsleep = this.cancelTick === undefined;
    if (!isAsleep && now - this.readAt < READ_EVERY_MS) return true;
    const cpuMs = loop.cpuMs();
    // Cap at the elapsed time, because the CPU time of all threads together can advance faster than the clock.
    const ms = Math.min(cpuMs - this.cpuMs, now - this.readAt);
    this.cpuMs = cpuMs;
    this.readAt = now;
    if (isAsleep) this.tickSoon();
    else if (ms > heldMs) this.recordBlocking(owner ?? this.onlyRequest(), ms, now);
    return true;
  }

  private tickSoon(): void {
    this.cpuAtTickMs = this.cpuMs;
    this.cancelTick = this.deps.clock.after(TICK_MS, () => {
      const isNeeded =
        this.closeSpan(undefined) && (this.underWay.size > 0 || this.cpuMs - this.cpuAtTickMs > IDLE_CPU_MS);
      if (isNeeded) this.tickSoon();
      else this.cancelTick = undefined;
    });
  }

  private onlyRequest(): string {
    const [first = UNKNOWN] = this.underWay.keys();
    return this.underWay.size === 1 ? first : UNKNOWN;
  }

  private recordBlocking(name: string, ms: number, now: number): void {
    const plain = name.replace(IDS, '…');
    const work = this.holds.has(plain) || this.holds.size < NAMES_MAX ? plain : UNKNOWN;
    const holds = this.holds.get(work) ?? { times: 0, ms: 0, toldAt: Number.NEGATIVE_INFINITY, untold: 0 };
    this.holds.set(work, holds);
    holds.times += 1;
    holds.ms += ms;
    holds.untold += 1;
    if (now - holds.toldAt < LOG_INTERVAL_MS) return;
    const underWay = [...this.underWay.keys()].filter((other) => other !== name).slice(0, NAMES_LOGGED_MAX);
    const fields = { work, ms: Math.round(ms), times: holds.untold, ...(underWay.length > 0 && { underWay }) };
    this.deps.log[ms < WARN_MS ? 'info' : 'warn'](fields, 'the event loop was blocked');
    holds.toldAt = now;
    holds.untold = 0;
  }
}
