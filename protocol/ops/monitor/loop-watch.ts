/**
 * Says what held the event loop (docs/MONITORING.md, decision 051).
 *
 * Marks cut the time of the main thread into spans: a handler begins, an answer leaves, named work runs or ends, a callback is
 * over, the watch's own timer runs. A span that took more CPU time than the threshold held everybody else. It belongs to what
 * was marked in the same callback. Work that went on after a wait has no mark there. Its span goes to what ends right after it,
 * or else to the only request that is under way.
 *
 *   asleep → watching   at any mark
 *   watching → asleep   at a tick, when no request is under way and the thread has rested since the tick before
 *
 * Rejected: async hooks, which make every promise dearer; a timer that always runs, which keeps an idle node awake.
 */
import type { ServerResponse } from 'node:http';
import type { Cancel, Clock } from '../../runtime/clock.js';
import type { EventLoop, OpenEventLoop } from '../../runtime/event-loop.js';
import type { Logger } from '../../runtime/logging/logger.js';
import type { WorkMark } from '../../runtime/work-marks.js';
import type { Metrics } from './metrics.js';
import type { LoopOptions } from './options.js';

export interface LoopWatchDeps {
  clock: Pick<Clock, 'monotonic' | 'after'>;
  log: Pick<Logger, 'info' | 'warn'>;
  open: OpenEventLoop | undefined;
  metrics: Metrics | undefined;
}

/** A span may have this much of other work in it. */
const TICK_MS = 10;
/** Marks that follow each other more closely do not ask for the CPU time. */
const READ_EVERY_MS = 2;
const RESTED_MS = TICK_MS / 10;
const TELL_EVERY_MS = 60_000;
/** Peers begin to miss heartbeats. */
const WARN_MS = 1000;
const NAMES_MAX = 200;
const NAMES_TOLD_MAX = 5;
const UNKNOWN = 'unknown';
const IDS = /\b[A-Za-z0-9]{40,}|\b[0-9a-f]{16,}\b/g;

interface Holds {
  times: number;
  ms: number;
  toldAt: number;
  untold: number;
}

export class LoopWatch {
  private loop: EventLoop | undefined;
  private cancelTick: Cancel | undefined;
  private readAt = 0;
  private cpuMs = 0;
  private cpuAtTickMs = 0;
  /** What was marked in the present callback. */
  private running: string | undefined;
  /** How many requests of each name. Names are patterns of routes, so they are few. */
  private readonly underWay = new Map<string, number>();
  private readonly holds = new Map<string, Holds>();

  constructor(
    private readonly deps: LoopWatchDeps,
    private readonly options: Partial<LoopOptions>,
  ) {
    const each = (value: (holds: Holds) => number) => () =>
      Array.from(this.holds, ([name, holds]) => [[name], value(holds)] as const);
    deps.metrics?.totals(
      'galaxy_event_loop_holds_total',
      'How often one piece of work computed for longer than eventLoop.heldMs while all others waited.',
      ['work'],
      each(({ times }) => times),
    );
    deps.metrics?.totals(
      'galaxy_event_loop_held_seconds_total',
      'The CPU time of those holds.',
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

  /** The handler of a request begins. `name` holds nothing that its sender wrote. */
  handles(name: string, response: Pick<ServerResponse, 'once' | 'destroyed'>, hasBody: boolean): void {
    // Its body was parsed just now.
    if (!this.cut(this.running ?? (hasBody ? name : undefined))) return;
    this.enter(name);
    // No `close` would follow.
    if (response.destroyed) return;
    this.underWay.set(name, (this.underWay.get(name) ?? 0) + 1);
    response.once('close', () => {
      const left = (this.underWay.get(name) ?? 1) - 1;
      if (left > 0) this.underWay.set(name, left);
      else this.underWay.delete(name);
    });
  }

  /** The answer to a request was made just now. */
  answers(name: string): void {
    this.cut(name);
  }

  private onMark({ name, edge }: WorkMark): void {
    // What a callback sets going is part of that callback.
    if (this.running !== undefined) return;
    if (edge === 'ends') this.cut(name);
    else if (this.cut(undefined)) this.enter(name);
  }

  private enter(name: string): void {
    if (this.running === undefined) this.loop?.afterCallback(this.leave);
    this.running = name;
  }

  private readonly leave = (): void => {
    this.cut(this.running);
    this.running = undefined;
  };

  /** Ends a span, which is `owner`'s if that is known. False while the watch is off. */
  private cut(owner: string | undefined): boolean {
    const { loop } = this;
    const heldMs = this.options['eventLoop.heldMs'] ?? 0;
    if (loop === undefined || heldMs === 0) return false;
    const now = this.deps.clock.monotonic();
    const isAsleep = this.cancelTick === undefined;
    if (!isAsleep && now - this.readAt < READ_EVERY_MS) return true;
    const cpuMs = loop.cpuMs();
    // The time of a whole process may pass faster than the clock.
    const ms = Math.min(cpuMs - this.cpuMs, now - this.readAt);
    this.cpuMs = cpuMs;
    this.readAt = now;
    if (isAsleep) this.tickSoon();
    else if (ms > heldMs) this.held(owner ?? this.onlyRequest(), ms, now);
    return true;
  }

  private tickSoon(): void {
    this.cpuAtTickMs = this.cpuMs;
    this.cancelTick = this.deps.clock.after(TICK_MS, () => {
      const isNeeded = this.cut(undefined) && (this.underWay.size > 0 || this.cpuMs - this.cpuAtTickMs > RESTED_MS);
      if (isNeeded) this.tickSoon();
      else this.cancelTick = undefined;
    });
  }

  private onlyRequest(): string {
    const [first = UNKNOWN] = this.underWay.keys();
    return this.underWay.size === 1 ? first : UNKNOWN;
  }

  private held(name: string, ms: number, now: number): void {
    const plain = name.replace(IDS, '…');
    const work = this.holds.has(plain) || this.holds.size < NAMES_MAX ? plain : UNKNOWN;
    const holds = this.holds.get(work) ?? { times: 0, ms: 0, toldAt: Number.NEGATIVE_INFINITY, untold: 0 };
    this.holds.set(work, holds);
    holds.times += 1;
    holds.ms += ms;
    holds.untold += 1;
    if (now - holds.toldAt < TELL_EVERY_MS) return;
    const underWay = [...this.underWay.keys()].filter((other) => other !== name).slice(0, NAMES_TOLD_MAX);
    const fields = { work, ms: Math.round(ms), times: holds.untold, ...(underWay.length > 0 && { underWay }) };
    this.deps.log[ms < WARN_MS ? 'info' : 'warn'](fields, 'the event loop was held');
    holds.toldAt = now;
    holds.untold = 0;
  }
}
