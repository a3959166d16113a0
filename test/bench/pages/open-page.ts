/** Sends the requests of an open page, as the part `browser` of the benchmark sees Chromium send them. */
import type { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';

const POLL_MS = 3000;
const NOTIFICATIONS_MS = 30_000;
const WAIT_SECONDS = 45;

export class OpenPage {
  /** Number of changes that the page has fetched. */
  changes = 0;
  requests = 0;
  history = '';
  private since = '';
  private notices = '';

  constructor(
    readonly user: SimulatedUser,
    /** Whether the page has changes.js, which releases up to 0.5.0 lack. */
    private readonly waits: boolean,
  ) {}

  /** Runs until the signal aborts. `phase`, from 0 to 1, spreads the pages' requests over time. */
  async run(phase: number, signal: AbortSignal): Promise<void> {
    try {
      await Promise.all([this.watchHistory(phase, signal), this.waits || this.watchNotifications(phase, signal)]);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  private async watchHistory(phase: number, signal: AbortSignal): Promise<void> {
    await sleep(systemClock, phase * WAIT_SECONDS * 1000, signal);
    await this.poll();
    while (!signal.aborted) {
      if (this.waits) await this.waitForChange();
      else await sleep(systemClock, POLL_MS, signal);
      await this.poll();
    }
  }

  private async waitForChange(): Promise<void> {
    for (;;) {
      const path = `/history/wait_for_change?since=${this.since}&seconds=${WAIT_SECONDS}&notices=${this.notices}`;
      const { outcome, notices } = await this.get<{ outcome: string; notices: string }>(path);
      this.notices = notices;
      if (outcome === 'changed') return;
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

  private async watchNotifications(phase: number, signal: AbortSignal): Promise<void> {
    for (let pauseMs = phase * NOTIFICATIONS_MS; ; pauseMs = NOTIFICATIONS_MS) {
      await sleep(systemClock, pauseMs, signal);
      await this.get(`/api/notifications/status?since=${new Date().toISOString()}`);
    }
  }

  private get<T>(path: string): Promise<T> {
    this.requests += 1;
    return this.user.api<T>(path, { headers: { referer: `${this.user.base}/`, 'sec-fetch-site': 'same-origin' } });
  }
}
