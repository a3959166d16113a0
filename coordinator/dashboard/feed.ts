/**
 * Streams live updates to the operator dashboard as server-sent events. A client gets a full snapshot when it connects
 * or reconnects, and then the changed fields every second. An update is sent even if nothing changed, so that proxies
 * keep the connection open and the client can detect a dead one.
 */

import type { Writable } from 'node:stream';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { startSupervisedTimer } from '../../protocol/runtime/waiting/supervised-loop.js';
import { dashboardErrors } from '../watch/errors.js';
import { humaniseDurationInText } from '../watch/event-recorder.js';
import type {
  DashboardFeedUpdate,
  DashboardMapUserFlow,
  DashboardNetworkSummary,
  DashboardNodeRow,
} from '../watch/views.js';

export const DASHBOARD_UPDATE_INTERVAL_MS = 1000;
export const DASHBOARD_CLIENTS_MAX = 64;
/** A client that has not read its data for this many updates is disconnected. */
export const DASHBOARD_CLIENT_BACKLOG_UPDATES_MAX = 20;
const TRAFFIC_INTERVAL_MS = 5000;

export interface DashboardFeedDeps {
  look: () => { nodes: readonly DashboardNodeRow[]; summary: DashboardNetworkSummary };
  ways: () => DashboardMapUserFlow[];
  clock: Clock;
  logger: Logger;
}

interface FeedClient {
  line: Writable;
  isAllowed: () => boolean;
  /** Number of dashboard updates skipped because the browser had not yet read an earlier one. */
  missed: number;
}

export class DashboardFeed implements LifecycleService {
  private readonly pages = new Set<FeedClient>();
  private nodes = new Map<string, DashboardNodeRow>();
  private summary: DashboardNetworkSummary | undefined;
  private ways: DashboardMapUserFlow[] = [];
  private waysAtMs = Number.NEGATIVE_INFINITY;
  private cancel: Cancel | undefined;

  constructor(private readonly deps: DashboardFeedDeps) {}

  async stop(): Promise<void> {
    for (const page of this.pages) this.drop(page);
  }

  /**
   * Checks that another client can connect.
   * @throws `dashboard/too-many-pages`
   */
  assertRoom(): void {
    if (this.pages.size >= DASHBOARD_CLIENTS_MAX)
      throw dashboardErrors('too-many-pages', { max: DASHBOARD_CLIENTS_MAX });
  }

  /** Adds a client. `isAllowed` is checked before each update, so the client is dropped when its session ends. */
  add(line: Writable, isAllowed: () => boolean): void {
    const page: FeedClient = { line, isAllowed, missed: 1 };
    this.pages.add(page);
    line.once('close', () => this.drop(page));
    const { clock, logger } = this.deps;
    const timer = { clock, logger, intervalMs: DASHBOARD_UPDATE_INTERVAL_MS };
    this.cancel ??= startSupervisedTimer('update the dashboard', timer, () => this.update());
    this.update();
  }

  /** Computes one update and sends it to all clients. The update timer runs only while a client is connected. */
  update(): void {
    const delta = this.advance();
    const changes = toEventFrame(delta);
    let snapshot: string | undefined;
    for (const page of this.pages) {
      if (!page.isAllowed() || page.line.destroyed || page.missed > DASHBOARD_CLIENT_BACKLOG_UPDATES_MAX)
        this.drop(page);
      else if (page.line.writableNeedDrain) page.missed += 1;
      else if (page.missed === 0) page.line.write(changes);
      else {
        const { summary, ways } = this;
        snapshot ??= toEventFrame({
          now: delta.now,
          isWhole: true,
          nodes: [...this.nodes.values()],
          gone: [],
          summary,
          ways,
        });
        page.line.write(snapshot);
        page.missed = 0;
      }
    }
  }

  private advance(): DashboardFeedUpdate {
    const { clock } = this.deps;
    const { nodes, summary } = this.deps.look();
    const next = new Map(nodes.map((row) => [row.peerId, roundVolatileFields(row)]));
    const update: DashboardFeedUpdate = {
      now: clock.now(),
      isWhole: false,
      nodes: [...next.values()].flatMap((row) => changedFields(this.nodes.get(row.peerId), row) ?? []),
      gone: [...this.nodes.keys()].filter((peer) => !next.has(peer)),
    };
    this.nodes = next;
    if (!isSame(summary, this.summary)) update.summary = summary;
    this.summary = summary;
    if (clock.monotonic() - this.waysAtMs >= TRAFFIC_INTERVAL_MS) {
      const ways = this.deps.ways();
      if (!isSame(ways, this.ways)) update.ways = ways;
      this.ways = ways;
      this.waysAtMs = clock.monotonic();
    }
    return update;
  }

  private drop(page: FeedClient): void {
    if (!this.pages.delete(page)) return;
    if (page.line.writableNeedDrain) page.line.destroy();
    else page.line.end();
    if (this.pages.size > 0) return;
    this.cancel?.();
    this.cancel = undefined;
    this.waysAtMs = Number.NEGATIVE_INFINITY;
  }
}

/** Rounds or removes the values that change every second, so that they do not cause needless updates. */
function roundVolatileFields(row: DashboardNodeRow): DashboardNodeRow {
  const isHeard = row.presence === 'alive' || row.lastHeardMs === null;
  return {
    ...row,
    reason: humaniseDurationInText(row.reason),
    lastHeardMs: isHeard ? null : Math.round((row.lastHeardMs ?? 0) / 1000) * 1000,
    // A page keeps the value of a field that an update omits.
    stop: row.stop ?? null,
    freeBytes: Number(row.freeBytes.toPrecision(4)),
  };
}

function changedFields(
  before: DashboardNodeRow | undefined,
  row: DashboardNodeRow,
): DashboardFeedUpdate['nodes'][number] | undefined {
  if (before === undefined) return row;
  let changed: Record<string, unknown> | undefined;
  for (const field of Object.keys(row) as (keyof DashboardNodeRow)[]) {
    if (isSame(before[field], row[field])) continue;
    changed ??= {};
    changed[field] = row[field];
  }
  return changed && { peerId: row.peerId, ...changed };
}

function isSame(a: unknown, b: unknown): boolean {
  return a === b || (typeof a === 'object' && JSON.stringify(a) === JSON.stringify(b));
}

function toEventFrame(update: DashboardFeedUpdate): string {
  return `data: ${JSON.stringify(update)}\n\n`;
}
