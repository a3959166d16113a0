/**
 * The live part of the operator's page, as server-sent events. A page gets everything when it connects, and then each second the
 * fields that changed. A second without a change still has a message, which keeps proxies from closing the line and lets the page
 * see a dead one. Nothing is replayed: a page that connects again gets everything again.
 */
import type { Writable } from 'node:stream';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import { plainReason } from '../watch/chronicle.js';
import { dashboardErrors } from '../watch/errors.js';
import type { NetworkSummary, NodeRow, Update, Way } from '../watch/views.js';

export const UPDATE_MS = 1000;
export const PAGES_MAX = 64;
/** A page that has not taken what it was sent for so many updates is dropped. */
export const STALLED_UPDATES_MAX = 20;
const WAYS_MS = 5000;

export interface FeedDeps {
  look: () => { nodes: readonly NodeRow[]; summary: NetworkSummary };
  ways: () => Way[];
  clock: Clock;
}

interface Page {
  line: Writable;
  isAllowed: () => boolean;
  /** Updates that it was not sent, because it still had an earlier one to take. */
  missed: number;
}

export class Feed implements Part {
  private readonly pages = new Set<Page>();
  private nodes = new Map<string, NodeRow>();
  private summary: NetworkSummary | undefined;
  private ways: Way[] = [];
  private waysAtMs = Number.NEGATIVE_INFINITY;
  private cancel: Cancel | undefined;

  constructor(private readonly deps: FeedDeps) {}

  async stop(): Promise<void> {
    for (const page of this.pages) this.drop(page);
  }

  /** Error: `dashboard/too-many-pages`. */
  assertRoom(): void {
    if (this.pages.size >= PAGES_MAX) throw dashboardErrors('too-many-pages', { max: PAGES_MAX });
  }

  /** `isAllowed` is asked before each update, so that a session that ends takes its pages with it. */
  add(line: Writable, isAllowed: () => boolean): void {
    const page: Page = { line, isAllowed, missed: 1 };
    this.pages.add(page);
    line.once('close', () => this.drop(page));
    this.cancel ??= this.deps.clock.every(UPDATE_MS, () => this.update());
    this.update();
  }

  /** The work is done once for all pages, and not at all while none is open. */
  update(): void {
    const delta = this.advance();
    const changes = frameOf(delta);
    let whole: string | undefined;
    for (const page of this.pages) {
      if (!page.isAllowed() || page.line.destroyed || page.missed > STALLED_UPDATES_MAX) this.drop(page);
      else if (page.line.writableNeedDrain) page.missed += 1;
      else if (page.missed === 0) page.line.write(changes);
      else {
        const { summary, ways } = this;
        whole ??= frameOf({ now: delta.now, isWhole: true, nodes: [...this.nodes.values()], gone: [], summary, ways });
        page.line.write(whole);
        page.missed = 0;
      }
    }
  }

  private advance(): Update {
    const { clock } = this.deps;
    const { nodes, summary } = this.deps.look();
    const next = new Map(nodes.map((row) => [row.peerId, calmed(row)]));
    const update: Update = {
      now: clock.now(),
      isWhole: false,
      nodes: [...next.values()].flatMap((row) => changedFields(this.nodes.get(row.peerId), row) ?? []),
      gone: [...this.nodes.keys()].filter((peer) => !next.has(peer)),
    };
    this.nodes = next;
    if (!isSame(summary, this.summary)) update.summary = summary;
    this.summary = summary;
    if (clock.monotonic() - this.waysAtMs >= WAYS_MS) {
      const ways = this.deps.ways();
      if (!isSame(ways, this.ways)) update.ways = ways;
      this.ways = ways;
      this.waysAtMs = clock.monotonic();
    }
    return update;
  }

  private drop(page: Page): void {
    if (!this.pages.delete(page)) return;
    if (page.line.writableNeedDrain) page.line.destroy();
    else page.line.end();
    if (this.pages.size > 0) return;
    this.cancel?.();
    this.cancel = undefined;
    this.waysAtMs = Number.NEGATIVE_INFINITY;
  }
}

/** Leaves out what changes each second and tells nobody anything. */
function calmed(row: NodeRow): NodeRow {
  const isHeard = row.presence === 'alive' || row.lastHeardMs === null;
  return {
    ...row,
    reason: plainReason(row.reason),
    lastHeardMs: isHeard ? null : Math.round((row.lastHeardMs ?? 0) / 1000) * 1000,
    freeBytes: Number(row.freeBytes.toPrecision(4)),
  };
}

function changedFields(before: NodeRow | undefined, row: NodeRow): Update['nodes'][number] | undefined {
  if (before === undefined) return row;
  let changed: Record<string, unknown> | undefined;
  for (const field of Object.keys(row) as (keyof NodeRow)[]) {
    if (isSame(before[field], row[field])) continue;
    changed ??= {};
    changed[field] = row[field];
  }
  return changed && { peerId: row.peerId, ...changed };
}

function isSame(a: unknown, b: unknown): boolean {
  return a === b || (typeof a === 'object' && JSON.stringify(a) === JSON.stringify(b));
}

function frameOf(update: Update): string {
  return `data: ${JSON.stringify(update)}\n\n`;
}
