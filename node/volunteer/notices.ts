/** What a volunteer tells its owner. The log lines of its services and job handlers become sentences too. */
import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { hasDiskFullMessage } from '../jobs/disk-space.js';
import { tryParseJsonWithSchema } from '../jobs/run-folder/run-state.js';

/** A problem is shown once in this time. */
const REPEAT_MS = 10 * 60_000;
const TEXTS_MAX = 100;

const logLineSchema = z.object({
  msg: z.string(),
  reason: z.string().optional().catch(undefined),
  err: z.object({ message: z.string() }).optional().catch(undefined),
});

export class OwnerNotices {
  private readonly listeners = new Listeners<string>();
  private readonly shownAt = new Map<string, number>();
  /** The notices from the volunteer's start, which the first subscriber gets. */
  private readonly early: string[] = [];
  private hasSubscriber = false;

  constructor(
    /** `write` gets the log until there is a subscriber, and all of it, unchanged, with `isVerbose`. */
    private readonly deps: { clock: Pick<Clock, 'monotonic'>; write(line: string): void },
    private readonly options: { folder: string; isVerbose: boolean },
  ) {}

  subscribe(listener: (text: string) => void): () => void {
    this.hasSubscriber = true;
    for (const text of this.early.splice(0)) listener(text);
    return this.listeners.add(listener);
  }

  show(text: string): void {
    if (this.hasSubscriber) this.listeners.tell(sanitiseForDisplay(text));
    else if (this.early.length < TEXTS_MAX) this.early.push(sanitiseForDisplay(text));
  }

  showLogLine(line: string): void {
    if (this.options.isVerbose) this.deps.write(line.trimEnd());
    else this.showProblem(this.describe(line));
  }

  private showProblem(text: string): void {
    const now = this.deps.clock.monotonic();
    for (const [shown, at] of this.shownAt) if (now - at >= REPEAT_MS) this.shownAt.delete(shown);
    if (text === '' || this.shownAt.has(text) || this.shownAt.size >= TEXTS_MAX) return;
    this.shownAt.set(text, now);
    if (this.hasSubscriber) this.show(text);
    else this.deps.write(sanitiseForDisplay(text));
  }

  private describe(line: string): string {
    if (hasDiskFullMessage(line) || /ENOSPC|no-space|enough disk space|\bdisk\b[\w ]* is full/.test(line))
      return `The disk with ${this.options.folder} is full. Free some space on it, and work continues by itself.`;
    const entry = tryParseJsonWithSchema(line, logLineSchema);
    // Any other line comes from a handler that crashes.
    if (entry === undefined) return /^\s+at /.test(line) ? '' : line.trim();
    const cause = entry.err?.message ?? entry.reason;
    return `Warning: ${entry.msg}${cause ? ` (${cause.replace(/\.$/, '')})` : ''}.`;
  }
}
