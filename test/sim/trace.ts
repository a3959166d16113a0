/**
 * A readable record of a simulation: one line per step, plus each node's latest log lines. Tests compare trace digests
 * to check determinism.
 */
import { createHash, type Hash } from 'node:crypto';
import type { Logger } from '../../protocol/runtime/logging/logger.js';

/** Number of recent log lines retained per machine. */
const LOG_LINES_MAX = 40;

export class SimTrace {
  readonly lines: string[] = [];
  steps = 0;
  onStep: () => void = () => {};
  private readonly recentLogs = new Map<string, string[]>();
  private readonly hash: Hash = createHash('sha256');

  constructor(
    private readonly now: () => number,
    private readonly options: { write?: ((line: string) => void) | undefined; withLogs?: boolean; folder: string },
  ) {}

  step(what: string): void {
    this.steps += 1;
    this.add(`${formatSimTime(this.now())} ${String(this.steps).padStart(5)}  ${what}`, true);
    this.onStep();
  }

  /** Returns a hash of all steps and log lines so far. */
  digest(): string {
    return this.hash.copy().digest('hex').slice(0, 16);
  }

  lastWords(machine: string): readonly string[] {
    return this.recentLogs.get(machine) ?? [];
  }

  logger(machine: string, alive: AbortSignal): Logger {
    const logAt = (level: string) => (data: object, message?: string) => {
      if (alive.aborted) return;
      const line = `${formatSimTime(this.now())} ${machine} ${level}: ${message ?? ''} ${JSON.stringify(data, serializeErrors)}`;
      const words = this.recentLogs.get(machine) ?? [];
      this.recentLogs.set(machine, words);
      words.push(line);
      if (words.length > LOG_LINES_MAX) words.shift();
      if (this.options.withLogs) this.add(line, true);
      else this.add(line, false);
    };
    const silent = () => {};
    return { debug: silent, info: logAt('info'), warn: logAt('warn'), error: logAt('error') } as unknown as Logger;
  }

  private add(text: string, isShown: boolean): void {
    const line = text.replaceAll(this.options.folder, '');
    this.hash.update(line);
    if (!isShown) return;
    this.lines.push(line);
    this.options.write?.(line);
  }
}

function serializeErrors(_key: string, value: unknown): unknown {
  if (value instanceof Error) return `${value.name}: ${value.message}`;
  return value;
}

export function formatSimTime(ms: number): string {
  const seconds = ms / 1000;
  const minutes = Math.floor(seconds / 60);
  return `${String(minutes).padStart(3)}:${(seconds - minutes * 60).toFixed(3).padStart(6, '0')}`;
}
