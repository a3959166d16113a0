/**
 * Progress output on standard error: a bar on a terminal, otherwise a line for each new step and periodic updates. The
 * unit `bytes` shows a transfer rate, `steps` the elapsed time, and `share` a percentage with the elapsed time. All
 * estimate the remaining time.
 */
import cliProgress from 'cli-progress';
import { ProgressRateMeter } from '../../protocol/runtime/rate-meter.js';
import { formatBytes, formatDuration } from '../../protocol/runtime/text/amounts.js';

export type ProgressUnit = 'bytes' | 'steps' | 'share';

export interface ProgressBar {
  /** Reports that `done` of `total` units are complete. A total of 0 means that it is not yet known. */
  update(done: number, total: number, label?: string): void;
  end(): void;
}

export interface ProgressOutput {
  write(text: string): unknown;
  isTTY?: boolean;
}

export function createProgressBar(title: string, unit: ProgressUnit = 'bytes', output?: ProgressOutput): ProgressBar {
  return process.stderr.isTTY && output === undefined
    ? new TerminalBar(title, unit)
    : new PlainLines(title, unit, output ?? process.stderr);
}

const SHOW_ELAPSED_AFTER_MS = 1000;
const PLAIN_EVERY_MS = 5000;

/** Formats progress as text: amount done, rate and estimated remaining time. */
export class ProgressFormatter {
  private readonly pace = new ProgressRateMeter();
  private startedAt: number | undefined;

  /** Records a progress sample and returns its text. `at` is a monotonic time in milliseconds. */
  at(at: number, done: number, total: number, unit: ProgressUnit): string {
    this.startedAt ??= at;
    this.pace.record(at, done);
    // The pace of a long task varies too much for the recent rate to predict its end.
    const average =
      done > 0 && at - this.startedAt >= SHOW_ELAPSED_AFTER_MS ? (1000 * done) / (at - this.startedAt) : undefined;
    const rate = unit === 'share' ? average : this.pace.perSecond();
    const parts =
      unit === 'share'
        ? [total > 0 ? `${Math.floor((100 * done) / total)} %` : 'working']
        : unit === 'bytes'
          ? [total > 0 ? `${formatBytes(done)} of ${formatBytes(total)}` : formatBytes(done)]
          : [total > 0 && done >= total ? 'done' : `${done} of ${total > 0 ? total : '?'} done`];
    if (unit === 'bytes' && rate !== undefined) parts.push(`${formatBytes(rate)}/s`);
    if (unit !== 'bytes' && at - this.startedAt >= SHOW_ELAPSED_AFTER_MS)
      parts.push(`${formatDuration(at - this.startedAt)} elapsed`);
    if (rate !== undefined && total > done) parts.push(`about ${formatDuration(((total - done) * 1000) / rate)} left`);
    return parts.join(', ');
  }
}

class TerminalBar implements ProgressBar {
  private readonly text = new ProgressFormatter();
  private readonly bar: cliProgress.SingleBar;
  private started = false;

  constructor(
    private readonly title: string,
    private readonly unit: ProgressUnit,
  ) {
    this.bar = new cliProgress.SingleBar({
      format: '{title} [{bar}] {detail}',
      barCompleteChar: '█',
      barIncompleteChar: '░',
      stream: process.stderr,
      hideCursor: true,
      clearOnComplete: false,
      barsize: 24,
    });
  }

  update(done: number, total: number, label?: string): void {
    const payload = { title: label ?? this.title, detail: this.text.at(performance.now(), done, total, this.unit) };
    if (!this.started) {
      this.started = true;
      this.bar.start(Math.max(1, total), done, payload);
    } else {
      this.bar.setTotal(Math.max(1, total));
      this.bar.update(done, payload);
    }
  }

  end(): void {
    if (this.started) this.bar.stop();
    this.started = false;
  }
}

class PlainLines implements ProgressBar {
  private readonly text = new ProgressFormatter();
  private printedAt = Number.NEGATIVE_INFINITY;
  private printed = '';
  private label: string | undefined;
  private last = '';

  constructor(
    private readonly title: string,
    private readonly unit: ProgressUnit,
    private readonly output: ProgressOutput,
  ) {}

  update(done: number, total: number, label?: string): void {
    const now = performance.now();
    const isNew = label !== this.label;
    this.label = label;
    this.last = `${label ?? this.title}: ${this.text.at(now, done, total, this.unit)}`;
    if (isNew || now - this.printedAt >= PLAIN_EVERY_MS) this.print(now);
  }

  end(): void {
    if (this.last !== '' && this.last !== this.printed) this.print(performance.now());
    this.last = '';
    this.printed = '';
  }

  private print(now: number): void {
    this.printedAt = now;
    this.printed = this.last;
    this.output.write(`${this.last}\n`);
  }
}
