/**
 * Reporters for the demo's progress. `TerseDemoReporter` prints terse results for `--story` and never waits.
 * `GuidedDemoReporter` explains each chapter first, lists pages to open, and lets the user set the pace.
 */
import { createInterface } from 'node:readline';
import { createProgressBar, type ProgressBar } from '../cli/progress.js';
import type { DemoChapter, DemoContext } from './context.js';
import type { DemoCheckResult } from './report.js';
import { pause } from './waits.js';

export interface DemoReporter {
  /** Introduces a chapter before it runs. */
  announce(chapter: DemoChapter, scene: DemoContext): Promise<void>;
  begins(checked: string): void;
  ended(line: DemoCheckResult): void;
  note(text: string): void;
  /** Creates a progress bar for a slow operation. */
  progress(title: string): ProgressBar;
  /** Suppresses further output after an interruption, when the remaining checks are expected to fail. */
  hush(): void;
}

const SILENT_BAR: ProgressBar = { update: () => {}, end: () => {} };

export class TerseDemoReporter implements DemoReporter {
  private isMuted = false;

  constructor(private readonly output: { write(text: string): unknown }) {}

  async announce({ step }: DemoChapter): Promise<void> {
    this.print(`\n${step}`);
  }

  begins(): void {}

  ended(line: DemoCheckResult): void {
    this.print(formatResult(line));
  }

  note(text: string): void {
    this.print(`      ${text}`);
  }

  progress(): ProgressBar {
    return SILENT_BAR;
  }

  hush(): void {
    this.isMuted = true;
  }

  private print(text: string): void {
    if (!this.isMuted) this.output.write(`${text}\n`);
  }
}

export interface GuidedDemoReporterOptions {
  /** Pause between chapters, or null to wait for Enter. */
  pauseMs: number | null;
  columns: number;
  /** Whether the output is a terminal, where the line of a running check can be overwritten. */
  isTerminal: boolean;
}

export class GuidedDemoReporter implements DemoReporter {
  private number = 0;
  private bar: ProgressBar | undefined;
  private pendingLine: string | undefined;
  private isMuted = false;

  constructor(
    private readonly output: { write(text: string): unknown },
    private readonly options: GuidedDemoReporterOptions,
  ) {}

  async announce(chapter: DemoChapter, scene: DemoContext): Promise<void> {
    this.number += 1;
    const title = `${this.number}. ${chapter.title}`;
    const look = chapter.look?.(scene) ?? [];
    this.lines('', title, '─'.repeat(title.length), ...wordWrap(chapter.telling(scene), this.options.columns));
    if (look.length > 0) this.lines('', 'Look at:', ...look.map((line) => `  ${line}`));
    this.lines('');
    await this.wait();
  }

  begins(checked: string): void {
    if (!this.options.isTerminal || this.isMuted) return;
    this.pendingLine = `  … ${checked}`.slice(0, this.options.columns - 1);
    this.output.write(this.pendingLine);
  }

  ended(line: DemoCheckResult): void {
    this.clear();
    this.lines(formatResult(line));
  }

  note(text: string): void {
    this.clear();
    this.lines(...wordWrap(text, this.options.columns - 4).map((line) => `    ${line}`));
  }

  progress(title: string): ProgressBar {
    if (this.isMuted) return SILENT_BAR;
    const before = this.pendingLine;
    this.clear();
    const inner = createProgressBar(`    ${title}`);
    const bar: ProgressBar = {
      update: (done, total, label) => {
        if (this.bar === bar) inner.update(done, total, label);
      },
      end: () => {
        inner.end();
        if (this.bar !== bar) return;
        this.bar = undefined;
        // Reprint the running check below the progress bar.
        if (before !== undefined) this.output.write(before);
        this.pendingLine = before;
      },
    };
    this.bar = bar;
    return bar;
  }

  hush(): void {
    this.clear();
    this.isMuted = true;
  }

  private async wait(): Promise<void> {
    const { pauseMs } = this.options;
    if (pauseMs === null) await waitForEnter(this.output);
    else await pause(pauseMs);
  }

  /** Removes the progress bar and the running check, so that the next output starts on a clean line. */
  private clear(): void {
    const bar = this.bar;
    this.bar = undefined;
    bar?.end();
    if (this.pendingLine !== undefined) this.output.write('\r\u001b[2K');
    this.pendingLine = undefined;
  }

  private lines(...lines: string[]): void {
    if (!this.isMuted) this.output.write(`${lines.join('\n')}\n`);
  }
}

function formatResult({ outcome, checked, seconds, reason }: DemoCheckResult): string {
  const mark = outcome === 'passed' ? '✓' : '✗';
  return `  ${mark} ${checked} (${seconds.toFixed(1)} s)${reason === undefined ? '' : `\n      ${reason}`}`;
}

function waitForEnter(output: { write(text: string): unknown }): Promise<void> {
  output.write('Press Enter to continue. ');
  const reader = createInterface({ input: process.stdin });
  return new Promise((resolve) => {
    // Also continue at the end of input, when no key press can follow.
    reader.once('close', () => resolve());
    reader.once('line', () => reader.close());
  });
}

/** Word-wraps text to the given width, keeping existing line breaks. */
export function wordWrap(text: string, columns: number): string[] {
  const lines: string[] = [];
  for (const paragraph of text.split('\n')) {
    let line = '';
    for (const word of paragraph.split(' ')) {
      if (line !== '' && line.length + 1 + word.length > columns) {
        lines.push(line);
        line = word;
      } else line = line === '' ? word : `${line} ${word}`;
    }
    lines.push(line);
  }
  return lines;
}
