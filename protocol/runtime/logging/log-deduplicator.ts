/**
 * Deduplicates repeated log lines: the first few are written, and the rest are counted and summarised once a minute and
 * at exit. Lines match if they differ only in numbers and object ids; a different peer, file or reason does not match.
 * Errors match only if their ids are equal too. Info lines record actions, so they are deduplicated only if they report
 * a failure.
 */
import type { Cancel, Clock } from '../clock.js';
import type { LoggerFields } from './log-fields.js';

export type LogLineLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogLineWriter = (level: LogLineLevel, fields: LoggerFields, message: string) => void;

export const LOGGER_DEDUPLICATION_LIMITS = { windowMs: 60_000, writtenMax: 3, kindsMax: 1000, idsMax: 50 } as const;

/** Id fields that are ignored when comparing lines, since one cause can affect hundreds of objects. */
const ID_FIELDS = new Set(['blob', 'job', 'account', 'invocation', 'letter', 'request']);
const COUNTERS = /^(?:failures|setbacks|attempt|chunk|ms|\w+Ms)$/;
const IDS_AND_AMOUNTS = /\b[0-9a-f]{16,}\b|\b[A-Za-z0-9]{40,}|\b\d+(?:\.\d+)? ?(?:ms|s|bytes)\b/g;

interface LineGroup {
  level: LogLineLevel;
  message: string;
  sinceMs: number;
  written: number;
  folded: number;
  last: LoggerFields;
  ids: Map<string, Set<unknown>>;
  cancel?: Cancel;
}

export class LoggerMessageDeduplicator {
  private readonly groups = new Map<string, LineGroup>();

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic' | 'after'>; write: LogLineWriter }) {}

  take(level: LogLineLevel, fields: LoggerFields, message: string): void {
    const { clock, write } = this.deps;
    const group = canDeduplicate(level, message) ? this.getGroup(level, fields, message) : undefined;
    if (group === undefined || group.written < LOGGER_DEDUPLICATION_LIMITS.writtenMax) {
      if (group !== undefined) group.written += 1;
      write(level, fields, message);
      return;
    }
    group.folded += 1;
    group.last = fields;
    for (const name of ID_FIELDS) {
      if (fields[name] === undefined) continue;
      const ids = group.ids.get(name) ?? new Set();
      if (ids.size < LOGGER_DEDUPLICATION_LIMITS.idsMax) group.ids.set(name, ids.add(fields[name]));
    }
    group.cancel ??= clock.after(group.sinceMs + LOGGER_DEDUPLICATION_LIMITS.windowMs - clock.monotonic(), () =>
      this.writeSummary(group),
    );
  }

  /** Writes the summaries of all suppressed lines. */
  flush(): void {
    for (const group of this.groups.values()) if (group.folded > 0) this.writeSummary(group);
  }

  /** Returns the group of similar lines. Undefined if there are too many groups, in which case the line is written. */
  private getGroup(level: LogLineLevel, fields: LoggerFields, message: string): LineGroup | undefined {
    const now = this.deps.clock.monotonic();
    const isOver = ({ folded, sinceMs }: LineGroup) =>
      folded === 0 && now - sinceMs >= LOGGER_DEDUPLICATION_LIMITS.windowMs;
    const key = `${level} ${message} ${getComparisonKey(level, fields)}`;
    const known = this.groups.get(key);
    if (known !== undefined && !isOver(known)) return known;
    this.groups.delete(key);
    if (this.groups.size >= LOGGER_DEDUPLICATION_LIMITS.kindsMax) {
      for (const [other, group] of this.groups) if (isOver(group)) this.groups.delete(other);
      if (this.groups.size >= LOGGER_DEDUPLICATION_LIMITS.kindsMax) return undefined;
    }
    const group = { level, message, sinceMs: now, written: 0, folded: 0, last: fields, ids: new Map() };
    this.groups.set(key, group);
    return group;
  }

  /** Writes a group's summary. `written` is not reset, so a continuing flood costs one line a minute. */
  private writeSummary(group: LineGroup): void {
    const now = this.deps.clock.monotonic();
    const ids = Object.fromEntries([...group.ids].map(([name, some]) => [name, [...some]]));
    const repeated = { times: group.folded, withinMs: Math.round(now - group.sinceMs), ...ids };
    group.cancel?.();
    Object.assign(group, { sinceMs: now, folded: 0, ids: new Map(), cancel: undefined });
    this.deps.write(group.level, { ...group.last, repeated }, group.message);
  }
}

function canDeduplicate(level: LogLineLevel, message: string): boolean {
  return level === 'warn' || level === 'error' || (level === 'info' && /\b(?:could not|failed to) /.test(message));
}

function getComparisonKey(level: LogLineLevel, fields: LoggerFields): string {
  return JSON.stringify(fields, (key, value: unknown) => {
    if (COUNTERS.test(key)) return undefined;
    if (level === 'error' || key === 'peer' || key === 'file') return value;
    if (ID_FIELDS.has(key)) return undefined;
    return typeof value === 'string' ? value.replace(IDS_AND_AMOUNTS, '#') : value;
  });
}
