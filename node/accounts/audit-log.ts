/**
 * The audit log of a node: who signed up, signed in, administered, changed a permission or read another user's data.
 *
 * An event holds only ids and names from our source code, so erasing a user never has to rewrite the log. Each type of
 * event has its own bound, so a flood of reads or failed sign-ins cannot displace the actions of administrators.
 *
 * Namespace `audit`: TYPE/POSITION → JSON of an AuditRecord.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';

export const AUDIT_EVENT_TYPES = [
  'sign-up',
  'sign-in',
  'sign-in-failed',
  'account',
  'admin',
  'permission',
  'read',
  'cleanup',
] as const;
export type AuditEventType = (typeof AUDIT_EVENT_TYPES)[number];

/** An event for the audit log. No field may hold user-written text. A `read` has `actor`, `owner`, `kind` and `id`. */
export interface AuditEvent {
  type: AuditEventType;
  /** The account that acted. Undefined for an anonymous caller, the master key and the command line. */
  actor?: string | undefined;
  /** The account whose data or settings were affected. */
  owner?: string | undefined;
  /** The kind of the affected record, such as `dataset`. */
  kind?: string | undefined;
  id?: string | undefined;
  /** A route pattern, a command name or a type of log entry. */
  action?: string | undefined;
  /** How the actor was authenticated. */
  via?: string | undefined;
  details?: Record<string, boolean | number | string | string[]> | undefined;
}

export type AuditActor = Pick<AuditEvent, 'actor' | 'via'>;

export interface AuditRecord extends AuditEvent {
  /** Sequence number, which increases with each audit event on this node. */
  seq: number;
  /** When the event happened, in milliseconds since 1970. */
  at: number;
}

export interface AuditQuery {
  limit: number;
  types?: readonly AuditEventType[] | undefined;
  /** Selects the events that mention this id in any field. */
  id?: string | undefined;
  since?: number | undefined;
  beforeSeq?: number | undefined;
}

export interface AuditLogDeps {
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  clock: Pick<Clock, 'now'>;
  log: Logger;
}

export const AUDIT_EVENTS_MAX = 200_000;
/** The web client polls, so identical reads within this time are recorded once. */
export const AUDIT_DEDUP_WINDOW_MS = 3_600_000;
const DEDUP_KEYS_MAX = 10_000;
const TRIM_BATCH = 5000;
const NS = NODE_DATABASE_NAMESPACES.audit;

export class AuditLog implements LifecycleService {
  /** The index of the newest stored audit event of each type, counted separately per type. */
  private readonly positions = new Map<AuditEventType, number>();
  private readonly suppressedUntil = new LruCache<string, number>(DEDUP_KEYS_MAX);
  private readonly scope = new AsyncLocalStorage<{ actor: AuditActor | undefined }>();
  private openScopes = 0;
  private seq = 0;
  private lastWrite: Promise<void> = Promise.resolve();

  /** `eventsMax` is the number of events to retain for each event type. */
  constructor(
    private readonly deps: AuditLogDeps,
    private readonly options = { eventsMax: AUDIT_EVENTS_MAX },
  ) {}

  async start(): Promise<void> {
    for (const type of AUDIT_EVENT_TYPES) {
      for await (const [key, value] of this.deps.store.iterate(NS, { ...newestFirst(type), limit: 1 })) {
        const position = Number(key.slice(type.length + 1));
        this.positions.set(type, position);
        this.seq = Math.max(this.seq, decode(value).seq);
        await this.trim(type, position - this.options.eventsMax);
      }
    }
  }

  stop(): Promise<void> {
    return this.flush();
  }

  /** Resolves when all events so far are written. The store commits in order. */
  flush(): Promise<void> {
    return this.lastWrite;
  }

  /**
   * Records an audit event and resolves when it is on disk. Never rejects, because an administrator must be able to
   * sign in when the disk is full. An event that cannot be stored goes to the process log.
   */
  record(event: AuditEvent, { fold = event.type === 'read' } = {}): Promise<void> {
    const { store, clock, log } = this.deps;
    const at = clock.now();
    if (fold && this.isRepeated(event, at)) return Promise.resolve();
    const position = (this.positions.get(event.type) ?? 0) + 1;
    this.positions.set(event.type, position);
    this.seq += 1;
    const record: AuditRecord = { seq: this.seq, at, ...this.scope.getStore()?.actor, ...event };
    const ops: KeyValueWriteOp[] = [{ ns: NS, key: keyOf(event.type, position), value: JSON.stringify(record) }];
    const expired = position - this.options.eventsMax;
    if (expired > 0) ops.push({ ns: NS, key: keyOf(event.type, expired), delete: true });
    this.lastWrite = store
      .commit(ops)
      .catch((err: unknown) => log.error({ err, record }, 'failed to store an audit event'));
    return this.lastWrite;
  }

  /** Attributes the audit events of `work` to `actor` by default, until `work` calls `end` (exactly once). */
  withActor<T>(actor: AuditActor, work: (end: () => void) => T): T {
    const scope: { actor: AuditActor | undefined } = { actor };
    this.openScopes += 1;
    return this.scope.run(scope, work, () => {
      // Clear the actor, so that background work that inherited this async context is not attributed to the caller.
      scope.actor = undefined;
      this.openScopes -= 1;
      if (this.openScopes === 0) this.scope.disable();
    });
  }

  /** The sequence number of the newest event. */
  get lastSeq(): number {
    return this.seq;
  }

  /** The newest events that match, newest first. */
  async find({
    limit,
    types = AUDIT_EVENT_TYPES,
    id,
    since = 0,
    beforeSeq = Infinity,
  }: AuditQuery): Promise<AuditRecord[]> {
    await this.flush();
    const found: AuditRecord[] = [];
    for (const type of new Set(types)) {
      const enough = found.length + limit;
      for await (const [, value] of this.deps.store.iterate(NS, newestFirst(type))) {
        if (found.length >= enough) break;
        if (id !== undefined && !Buffer.from(value).includes(`"${id}"`)) continue;
        const record = decode(value);
        if (record.at >= since && record.seq < beforeSeq) found.push(record);
      }
    }
    return found.sort((a, b) => b.seq - a.seq).slice(0, limit);
  }

  private isRepeated(event: AuditEvent, now: number): boolean {
    const key = JSON.stringify(event);
    if (now < (this.suppressedUntil.get(key) ?? 0)) return true;
    this.suppressedUntil.set(key, now + AUDIT_DEDUP_WINDOW_MS);
    return false;
  }

  /** Deletes the events up to `position`, which are left over after the limit was lowered or a write failed. */
  private async trim(type: AuditEventType, position: number): Promise<void> {
    const range = { gt: keyOf(type, 0), lte: keyOf(type, Math.max(0, position)), limit: TRIM_BATCH };
    for (;;) {
      const ops: KeyValueWriteOp[] = [];
      for await (const [key] of this.deps.store.iterate(NS, range)) ops.push({ ns: NS, key, delete: true });
      if (ops.length === 0) return;
      await this.deps.store.commit(ops);
    }
  }
}

function decode(value: Uint8Array): AuditRecord {
  return JSON.parse(Buffer.from(value).toString('utf8')) as AuditRecord;
}

function keyOf(type: AuditEventType, position: number): string {
  return `${type}/${String(position).padStart(16, '0')}`;
}

function newestFirst(type: AuditEventType) {
  return { gt: keyOf(type, 0), lte: keyOf(type, Number.MAX_SAFE_INTEGER), reverse: true };
}
