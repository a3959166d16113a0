/** Tracks a drain's progress (current step, remaining work, rate and reason for waiting) and notifies listeners. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { ProgressRateMeter } from '../../../protocol/runtime/rate-meter.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { UnderReplicatedDataSummary } from './handover.js';
import type { PersistedDrainState } from './journal.js';
import { type DrainProgress, type DrainStatus, describeRemainingDrainWork, formatDrainStatus } from './report.js';
import type { NodeDrainStep, RemainingDrainWork } from './step.js';

const NOTIFY_INTERVAL_MS = 500;
const LISTENERS_MAX = 1000;

export class DrainProgressTracker {
  private readonly pace = new ProgressRateMeter();
  private readonly listeners = new Listeners();
  private step: Pick<NodeDrainStep, 'name' | 'say' | 'bar'> | undefined;
  private left: RemainingDrainWork | undefined;
  private problem: string | undefined;
  private details: string[] = [];
  private nextDetails: string[] = [];
  private unsafe: UnderReplicatedDataSummary | undefined;
  private overdue = false;
  private notifiedAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: { clock: Clock }) {}

  onChange(listener: () => void): () => void {
    if (this.listeners.size >= LISTENERS_MAX) throw new Error('too many drain progress listeners');
    return this.listeners.add(listener);
  }

  enter(step: Pick<NodeDrainStep, 'name' | 'say' | 'bar'>): void {
    if (this.step?.name === step.name) return;
    this.step = step;
    this.left = undefined;
    this.problem = undefined;
    this.nextDetails = [];
    this.pace.clear();
    this.tell();
    // Reset the throttle, so that the step's first progress report is always published.
    this.notifiedAt = Number.NEGATIVE_INFINITY;
  }

  report(left: RemainingDrainWork): void {
    this.left = left;
    this.problem = undefined;
    const at = this.deps.clock.monotonic();
    if (left.bytesDone !== undefined) this.pace.record(at, left.bytesDone);
    if (at - this.notifiedAt >= NOTIFY_INTERVAL_MS) this.tell();
  }

  /** Records the reason why the drain is blocked. */
  waitsFor(problem: string): void {
    this.details = this.nextDetails.splice(0);
    if (this.problem === problem) return;
    this.problem = problem;
    this.tell();
  }

  /** Records the details of the next reason, which only the administrator may see. */
  explain(details: string[]): void {
    this.nextDetails = [...details];
  }

  /** Records the items for which the coordinator found too few copies. */
  found(unsafe: UnderReplicatedDataSummary | undefined): void {
    this.unsafe = unsafe;
    this.tell();
  }

  late(overdue: boolean): void {
    this.overdue = overdue;
    this.tell();
  }

  clear(): void {
    this.step = undefined;
    this.left = undefined;
    this.problem = undefined;
    this.nextDetails = [];
    this.unsafe = undefined;
    this.overdue = false;
    this.pace.clear();
  }

  /**
   * The data for which the coordinator found too few copies. Undefined before the verification, or if everything is
   * safe.
   */
  get notSafe(): UnderReplicatedDataSummary | undefined {
    return this.unsafe;
  }

  get waiting(): string | undefined {
    return this.problem;
  }

  /** Describes the current step, for example "copying data to other nodes: 3 objects to copy, 2.0 MB". */
  doing(): string {
    const more = describeRemainingDrainWork(this.left, this.pace.perSecond());
    return `${this.step?.say ?? 'starting the drain'}${more === undefined ? '' : `: ${more}`}`;
  }

  private bytesPerSecond(): number | undefined {
    const rate = this.pace.perSecond();
    return rate === undefined ? undefined : Math.round(rate);
  }

  progress(): DrainProgress {
    const bytesPerSecond = this.bytesPerSecond();
    const name = this.step?.name ?? 'begin';
    const say = this.step?.say ?? 'starting the drain';
    const { left, problem } = this;
    return {
      step: problem === undefined ? name : `${name}: ${problem}`,
      say: problem === undefined ? say : [`${say}; waiting: ${problem}`, ...this.details].join('\n'),
      ...(left === undefined ? {} : { objectsLeft: left.objects, bytesLeft: left.bytes ?? 0 }),
      ...(left?.bytesTotal === undefined ? {} : { bytesDone: left.bytesDone ?? 0, bytesTotal: left.bytesTotal }),
      ...(this.step?.bar === undefined ? {} : { bar: this.step.bar }),
      ...(bytesPerSecond === undefined ? {} : { bytesPerSecond }),
    };
  }

  status(
    state: DrainStatus['state'],
    steps: readonly NodeDrainStep[],
    record: Readonly<PersistedDrainState> | undefined,
  ): DrainStatus {
    const { left } = this;
    const bytesPerSecond = this.bytesPerSecond();
    const status: Omit<DrainStatus, 'text'> = {
      state,
      step: this.step?.name ?? null,
      say: this.step?.say ?? null,
      steps: steps.map(({ name, say }) => ({ name, say, done: record?.done.includes(name) ?? false })),
      startedAt: record?.startedAt ?? null,
      deadlineAt: record?.deadlineAt ?? null,
      overdue: this.overdue,
      left: left === undefined ? null : { objects: left.objects, bytes: left.bytes ?? 0 },
      bytesDone: left?.bytesDone ?? null,
      bytesTotal: left?.bytesTotal ?? null,
      bytesPerSecond: bytesPerSecond ?? null,
      estimateMs: left?.bytes && bytesPerSecond ? Math.ceil((left.bytes * 1000) / bytesPerSecond) : null,
      waiting: this.problem ?? null,
      details: this.problem === undefined ? [] : this.details,
      unsafe: this.unsafe ?? null,
      receipt: record?.receipt ?? null,
    };
    return { ...status, text: formatDrainStatus(status, left) };
  }

  /** Notifies the listeners that the drain's status has changed. */
  tell(): void {
    this.notifiedAt = this.deps.clock.monotonic();
    this.listeners.tell();
  }
}
