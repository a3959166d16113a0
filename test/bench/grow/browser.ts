/**
 * Simulates a user's browser: sends the requests of Galaxy's client with a session cookie over one keep-alive
 * connection.
 */
import { Agent, request } from 'node:http';
import { z } from 'zod';
import type { GeneratedUser } from './folder.js';

const TIMEOUT_MS = 300_000;
/** Maximum response size to buffer. The rest is discarded, so that the benchmark itself delays no requests. */
const KEPT_BYTES_MAX = 4 * 2 ** 20;
const WITH_STATS = { accept: 'application/vnd.galaxy.history.contents.stats+json' };
const changed = z.object({ update_time: z.string() }).nullable();

export interface BrowserRequestOptions {
  method?: string;
  json?: object;
  headers?: Record<string, string>;
  /** Expected HTTP statuses. Any other status is an error. */
  statuses?: readonly number[];
}

export class SimulatedBrowser {
  private readonly agent: Agent;
  private readonly server: { host: string; port: string };
  /** The history's `update_time` from the last poll. */
  private since: string | undefined;

  constructor(
    url: string,
    readonly owner: GeneratedUser,
    localAddress?: string,
  ) {
    const { hostname: host, port } = new URL(url);
    this.server = { host, port };
    this.agent = new Agent({ keepAlive: true, maxSockets: 1, ...(localAddress === undefined ? {} : { localAddress }) });
  }

  ask(path: string, { method = 'GET', json, headers, statuses = [200] }: BrowserRequestOptions = {}): Promise<string> {
    return new Promise((resolve, reject) => {
      const all = { cookie: this.owner.cookie, ...(json && { 'content-type': 'application/json' }), ...headers };
      const options = { ...this.server, path, method, headers: all, agent: this.agent, timeout: TIMEOUT_MS };
      const sent = request(options, (response) => {
        const parts: Buffer[] = [];
        let bytes = 0;
        response.on('error', reject).on('data', (part: Buffer) => {
          bytes += part.length;
          if (bytes <= KEPT_BYTES_MAX) parts.push(part);
        });
        response.on('end', () => {
          const text = Buffer.concat(parts).toString();
          if (statuses.includes(response.statusCode ?? 0)) resolve(text);
          else reject(new Error(`${method} ${path} returned ${response.statusCode}: ${text.slice(0, 300)}`));
        });
      });
      sent.on('timeout', () =>
        sent.destroy(new Error(`${method} ${path} got no response within ${TIMEOUT_MS / 1000} s`)),
      );
      sent.on('error', reject).end(json && JSON.stringify(json));
    });
  }

  /** Requests a hundred items, newest first, as the history panel does. */
  page(filters = '', offset = 0): Promise<string> {
    const query = `v=dev&order=hid&offset=${offset}&limit=100&q=deleted&qv=false&q=visible&qv=true${filters}`;
    return this.ask(`/api/histories/${this.owner.history}/contents?${query}`, { headers: WITH_STATS });
  }

  /** Polls the history, as an open page does every 3 s. If it changed, fetches the changed items and returns true. */
  async poll(now: number): Promise<boolean> {
    const query = this.since === undefined ? '' : `?since=${this.since}`;
    const history = changed.parse(JSON.parse(await this.ask(`/history/current_history_json${query}`)));
    if (history === null) return false;
    this.since = history.update_time;
    await this.changedItems(now);
    return true;
  }

  changedItems(now: number): Promise<string> {
    const items = `v=dev&limit=1000&q=update_time-ge&qv=${new Date(now).toISOString()}`;
    return this.ask(`/api/histories/${this.owner.history}/contents?${items}`);
  }

  /** Polls for notifications, as an open page does every 30 s. */
  notifications(now: number): Promise<string> {
    return this.ask(`/api/notifications/status?since=${new Date(now).toISOString()}`);
  }

  close(): void {
    this.agent.destroy();
  }
}
