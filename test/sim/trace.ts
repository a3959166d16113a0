/**
 * What happened, for a person to read: one line for each step of the world, and beside it the last words of each node's own
 * log. Equal runs give equal traces, which is how a test knows that they are equal.
 */
import { createHash, type Hash } from 'node:crypto';
import type { Logger } from '../../protocol/runtime/logging/logger.js';

/** So many are kept for each machine. */
const WORDS_MAX = 40;

export class Trace {
  readonly lines: string[] = [];
  steps = 0;
  onStep: () => void = () => {};
  private readonly words = new Map<string, string[]>();
  private readonly hash: Hash = createHash('sha256');

  constructor(
    private readonly now: () => number,
    private readonly options: { write?: ((line: string) => void) | undefined; withLogs?: boolean; folder: string },
  ) {}

  step(what: string): void {
    this.steps += 1;
    this.add(`${timeOf(this.now())} ${String(this.steps).padStart(5)}  ${what}`, true);
    this.onStep();
  }

  /** A hash over everything so far. */
  digest(): string {
    return this.hash.copy().digest('hex').slice(0, 16);
  }

  lastWords(machine: string): readonly string[] {
    return this.words.get(machine) ?? [];
  }

  logger(machine: string, alive: AbortSignal): Logger {
    const say = (level: string) => (data: object, message?: string) => {
      if (alive.aborted) return;
      const line = `${timeOf(this.now())} ${machine} ${level}: ${message ?? ''} ${JSON.stringify(data, plain)}`;
      const words = this.words.get(machine) ?? [];
      this.words.set(machine, words);
      words.push(line);
      if (words.length > WORDS_MAX) words.shift();
      if (this.options.withLogs) this.add(line, true);
      else this.add(line, false);
    };
    const silent = () => {};
    return { debug: silent, info: say('info'), warn: say('warn'), error: say('error') } as unknown as Logger;
  }

  private add(text: string, isShown: boolean): void {
    const line = text.replaceAll(this.options.folder, '');
    this.hash.update(line);
    if (!isShown) return;
    this.lines.push(line);
    this.options.write?.(line);
  }
}

function plain(_key: string, value: unknown): unknown {
  if (value instanceof Error) return `${value.name}: ${value.message}`;
  return value;
}

export function timeOf(ms: number): string {
  const seconds = ms / 1000;
  const minutes = Math.floor(seconds / 60);
  return `${String(minutes).padStart(3)}:${(seconds - minutes * 60).toFixed(3).padStart(6, '0')}`;
}
