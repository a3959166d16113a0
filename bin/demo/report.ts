/** Collects the results of the demo's checks and formats them as a table. Live output is left to the `DemoReporter`. */

import { getErrorMessage } from '../../protocol/runtime/errors.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import type { DemoReporter } from './narrator.js';

export interface DemoCheckResult {
  step: string;
  checked: string;
  seconds: number;
  bytes: number;
  outcome: 'passed' | 'failed';
  /** Why the check failed. */
  reason?: string;
}

export class DemoReport {
  readonly lines: DemoCheckResult[] = [];

  constructor(private readonly narrator: Pick<DemoReporter, 'begins' | 'ended'>) {}

  /** Runs one check and records its result. An exception fails the check but does not abort the chapter. */
  async check(
    step: string,
    checked: string,
    work: (count: (bytes: number) => void) => Promise<unknown>,
  ): Promise<void> {
    const started = performance.now();
    let bytes = 0;
    let reason: string | undefined;
    this.narrator.begins(checked);
    try {
      await work((more) => {
        bytes += more;
      });
    } catch (error) {
      reason = getErrorMessage(error);
    }
    this.add({
      step,
      checked,
      seconds: (performance.now() - started) / 1000,
      bytes,
      outcome: reason === undefined ? 'passed' : 'failed',
      ...(reason === undefined ? {} : { reason }),
    });
  }

  notReached(step: string): void {
    this.add({ step, checked: 'not reached', seconds: 0, bytes: 0, outcome: 'failed' });
  }

  get failed(): number {
    return this.lines.filter((line) => line.outcome === 'failed').length;
  }

  table(): string[] {
    const rows = this.lines.map((line) => [
      line.step,
      line.checked,
      line.seconds.toFixed(1),
      line.bytes > 0 ? formatBytes(line.bytes) : '',
      line.outcome === 'passed' ? 'passed' : 'FAILED',
    ]);
    const header = ['STEP', 'CHECKED', 'SECONDS', 'BYTES', ''];
    const widths = header.map((title, column) =>
      Math.max(title.length, ...rows.map((row) => (row[column] as string).length)),
    );
    const text = (cells: string[]) =>
      cells
        .map((cell, column) => cell.padEnd(widths[column] as number))
        .join('  ')
        .trimEnd();
    return [text(header), ...rows.map(text)];
  }

  private add(line: DemoCheckResult): void {
    this.lines.push(line);
    this.narrator.ended(line);
  }
}
