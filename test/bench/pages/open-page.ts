/** Sends the requests of an open page, as the part `browser` of the benchmark sees Chromium send them. */
import { createInterface } from 'node:readline';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';

const WAIT_SECONDS = 45;
const STREAM_MS_MAX = 3_600_000;
const FROM_PAGE = { 'sec-fetch-site': 'same-origin' };

export class PageUser extends SimulatedUser {
  /** Returns the lines of one event stream. */
  async readEvents(): Promise<AsyncIterable<string>> {
    const url = new URL('/api/events/stream', this.base);
    const lines = createInterface(await this.stream(url, 'GET', FROM_PAGE, undefined, STREAM_MS_MAX));
    // The iterator keeps the lines that arrive before the caller reads them.
    return lines[Symbol.asyncIterator]();
  }
}

export class OpenPage {
  /** Number of changes that the page has fetched. */
  changes = 0;
  requests = 0;
  history = '';
  private since = '';
  private notices = '';

  constructor(
    readonly user: PageUser,
    /** Whether the page reads the event stream. A page of 0.6.0 waits for one change at a time. */
    private readonly hasStream: boolean,
  ) {}

  /** Runs until the signal aborts. `phase`, from 0 to 1, spreads the pages' requests over time. */
  async run(phase: number, signal: AbortSignal): Promise<void> {
    try {
      await sleep(systemClock, phase * WAIT_SECONDS * 1000, signal);
      await this.poll();
      while (!signal.aborted) await (this.hasStream ? this.followStream() : this.waitForChange());
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  private async followStream(): Promise<void> {
    this.requests += 1;
    for await (const line of await this.user.readEvents()) {
      if (line.startsWith('retry:')) throw new Error("a page's stream got no place");
      if (line === 'event: history_update') await this.poll();
    }
  }

  private async waitForChange(): Promise<void> {
    for (;;) {
      const path = `/history/wait_for_change?since=${this.since}&seconds=${WAIT_SECONDS}&notices=${this.notices}`;
      const { outcome, notices } = await this.get<{ outcome: string; notices: string }>(path);
      this.notices = notices;
      if (outcome === 'changed') return this.poll();
      if (outcome !== 'unchanged') throw new Error(`a page's wait was ${outcome}`);
    }
  }

  private async poll(): Promise<void> {
    const query = this.since && `?since=${this.since}`;
    const history = await this.get<{ id: string; update_time: string } | null>(`/history/current_history_json${query}`);
    if (history === null) return;
    const changed = `v=dev&limit=1000&q=update_time-ge&qv=${this.since || history.update_time}`;
    [this.history, this.since] = [history.id, history.update_time];
    await this.get(`/api/histories/${history.id}/contents?${changed}`);
    const newest = 'v=dev&order=hid&offset=0&limit=100&q=deleted&qv=false&q=visible&qv=true';
    await Promise.all([this.get(`/api/histories/${history.id}/contents?${newest}`), this.get('/api/users/current')]);
    this.changes += 1;
  }

  private get<T>(path: string): Promise<T> {
    this.requests += 1;
    return this.user.api<T>(path, { headers: { referer: `${this.user.base}/`, ...FROM_PAGE } });
  }
}
