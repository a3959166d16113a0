/**
 * Folds a complaint that comes again and again: the first few are written, the others are counted, and the count is told
 * once a minute and at the end. Two lines are alike when they differ only in figures and in the ids of things; another peer,
 * file or reason makes another line.
 *
 * An error folds only with one about the very same thing. A line at info tells what was done, and by whom: it is never
 * folded, unless it says that something could not be done.
 */
import type { Cancel, Clock } from '../clock.js';
import type { Fields } from './log-fields.js';

export type Level = 'debug' | 'info' | 'warn' | 'error';
export type WriteLine = (level: Level, fields: Fields, message: string) => void;

export const FOLDING = { windowMs: 60_000, writtenMax: 3, kindsMax: 1000, idsMax: 50 } as const;

/** Things that one cause hits by the hundred. */
const THINGS = new Set(['blob', 'job', 'account', 'invocation', 'letter', 'request']);
const COUNTERS = /^(?:failures|setbacks|attempt|chunk|ms|\w+Ms)$/;
const IDS_AND_AMOUNTS = /\b[0-9a-f]{16,}\b|\b[A-Za-z0-9]{40,}|\b\d+(?:\.\d+)? ?(?:ms|s|bytes)\b/g;

interface Kind {
  level: Level;
  message: string;
  sinceMs: number;
  written: number;
  folded: number;
  last: Fields;
  ids: Map<string, Set<unknown>>;
  cancel?: Cancel;
}

export class LogFolding {
  private readonly kinds = new Map<string, Kind>();

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic' | 'after'>; write: WriteLine }) {}

  take(level: Level, fields: Fields, message: string): void {
    const { clock, write } = this.deps;
    const kind = mayFold(level, message) ? this.kindOf(level, fields, message) : undefined;
    if (kind === undefined || kind.written < FOLDING.writtenMax) {
      if (kind !== undefined) kind.written += 1;
      write(level, fields, message);
      return;
    }
    kind.folded += 1;
    kind.last = fields;
    for (const name of THINGS) {
      if (fields[name] === undefined) continue;
      const ids = kind.ids.get(name) ?? new Set();
      if (ids.size < FOLDING.idsMax) kind.ids.set(name, ids.add(fields[name]));
    }
    kind.cancel ??= clock.after(kind.sinceMs + FOLDING.windowMs - clock.monotonic(), () => this.tell(kind));
  }

  /** Tells every count that has not been told yet. */
  flush(): void {
    for (const kind of this.kinds.values()) if (kind.folded > 0) this.tell(kind);
  }

  /** Undefined when there is no room for another kind: such a line is written rather than lost. */
  private kindOf(level: Level, fields: Fields, message: string): Kind | undefined {
    const now = this.deps.clock.monotonic();
    const isOver = ({ folded, sinceMs }: Kind) => folded === 0 && now - sinceMs >= FOLDING.windowMs;
    const key = `${level} ${message} ${substanceOf(level, fields)}`;
    const known = this.kinds.get(key);
    if (known !== undefined && !isOver(known)) return known;
    this.kinds.delete(key);
    if (this.kinds.size >= FOLDING.kindsMax) {
      for (const [other, kind] of this.kinds) if (isOver(kind)) this.kinds.delete(other);
      if (this.kinds.size >= FOLDING.kindsMax) return undefined;
    }
    const kind = { level, message, sinceMs: now, written: 0, folded: 0, last: fields, ids: new Map() };
    this.kinds.set(key, kind);
    return kind;
  }

  /** The next window begins with nothing more to write: a flood that goes on costs one line a minute. */
  private tell(kind: Kind): void {
    const now = this.deps.clock.monotonic();
    const ids = Object.fromEntries([...kind.ids].map(([name, some]) => [name, [...some]]));
    const repeated = { times: kind.folded, withinMs: Math.round(now - kind.sinceMs), ...ids };
    kind.cancel?.();
    Object.assign(kind, { sinceMs: now, folded: 0, ids: new Map(), cancel: undefined });
    this.deps.write(kind.level, { ...kind.last, repeated }, kind.message);
  }
}

function mayFold(level: Level, message: string): boolean {
  return level === 'warn' || level === 'error' || (level === 'info' && message.includes(' could not '));
}

function substanceOf(level: Level, fields: Fields): string {
  return JSON.stringify(fields, (key, value: unknown) => {
    if (COUNTERS.test(key)) return undefined;
    if (level === 'error' || key === 'peer' || key === 'file') return value;
    if (THINGS.has(key)) return undefined;
    return typeof value === 'string' ? value.replace(IDS_AND_AMOUNTS, '#') : value;
  });
}
