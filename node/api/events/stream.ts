/**
 * This folder tells open pages of changes (docs/design/decisions/147-pages-wait.md). This file writes one response of
 * server-sent events. A stream that has a place stays open. Any other ends after its first events, and asks its reader
 * to come back soon, so that the same route also serves as a poll.
 */
import type { Writable } from 'node:stream';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { PageWatches } from '../../data/histories/page-watches.js';
import { formatGalaxyTime } from '../serializers/time.js';
import type { PageEvent, PageNews } from './page-news.js';

/** A session can also end without an entry in its account's log, for example with its administrator's rights. */
const VERIFY_MS = 3000;
/** All streams send their signs of life on the same beat, so that these share packets and wake the gateway less often. */
const BEAT_MS = 2500;
/** The next request passes all checks again, and renews the session's cookie. */
const LIFETIME_MS = 15 * 60_000;

export interface EventStreamDeps {
  clock: Clock;
  watches: Pick<PageWatches, 'isStopping' | 'untilNextTick'>;
  news: Pick<PageNews, 'mayHaveNews' | 'collect' | 'completeUntil'>;
  /** Returns the caller's present view, which is undefined without an account. */
  readView(): Promise<AccountView | undefined>;
  /** Whether this node is still the caller's home. */
  isHome(): boolean;
  /** Whether the caller's session or key is still valid. */
  isAuthentic(): Promise<boolean>;
}

export class EventStream {
  constructor(
    private readonly deps: EventStreamDeps,
    private readonly body: Writable,
  ) {}

  /** Writes what the reader has missed, and when to ask again. */
  async answerOnce(pollMs: number): Promise<void> {
    await this.begin();
    this.body.write(`retry: ${pollMs}\n\n`);
  }

  /** Writes events until the stream must end. */
  async follow(keepAliveMs: number): Promise<void> {
    const { clock, watches, news } = this.deps;
    const { body } = this;
    await this.begin();
    const startedAt = clock.monotonic();
    let writtenAt = startedAt;
    let verifiedAt = startedAt;
    for (;;) {
      await watches.untilNextTick();
      const now = clock.monotonic();
      if (watches.isStopping || body.destroyed || now - startedAt >= LIFETIME_MS || !this.deps.isHome()) return;
      // A slow reader gets the sum of the changes once it has caught up.
      const looks = !body.writableNeedDrain && news.mayHaveNews(now);
      const events = looks ? await news.collect(await this.deps.readView()) : [];
      if (events.length > 0 || now - verifiedAt >= VERIFY_MS) {
        if (!(await this.deps.isAuthentic())) return;
        verifiedAt = now;
      }
      const keepAliveAt = Math.floor((writtenAt + keepAliveMs) / BEAT_MS) * BEAT_MS;
      if (events.length === 0 && (now < keepAliveAt || body.writableNeedDrain)) continue;
      body.write(events.length > 0 ? this.format(events) : ': keepalive\n\n');
      writtenAt = now;
    }
  }

  private async begin(): Promise<void> {
    const events = await this.deps.news.collect(await this.deps.readView());
    this.body.write(`event: ready\ndata: \n\n${this.format(events)}`);
  }

  /** Only the last event has the id, so that a reader who loses the connection in between gets them all again. */
  private format(events: readonly PageEvent[]): string {
    const frames = events.map(({ event, data }) => `event: ${event}\ndata: ${JSON.stringify(data)}\n`);
    return `${frames.join('\n')}id: ${formatGalaxyTime(this.deps.news.completeUntil)}\n\n`;
  }
}
