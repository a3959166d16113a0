/** A new user of any Galaxy server, whose requests look like those of the web client. */
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import type { GalaxyApiRequestOptions } from '../../../bin/node-commands/api-client.js';
import { randomHex, systemRandom } from '../../../protocol/runtime/random.js';

export class BrowserSession extends SimulatedUser {
  static async open(url: string): Promise<BrowserSession> {
    const session = new BrowserSession(url);
    const name = `analyst-${randomHex(systemRandom, 4)}`;
    await session.signUp(`${name}@example.org`, name, randomHex(systemRandom, 16));
    return session;
  }

  /** Galaxy's pages do not contain the token. */
  protected override async csrf(): Promise<string> {
    await this.open('/login/start');
    return (await this.get<{ session_csrf_token: string }>('/context')).session_csrf_token;
  }

  override fetch(path: string, options: GalaxyApiRequestOptions = {}) {
    const headers = { ...this.originHeader(), referer: `${this.base}/`, 'sec-fetch-site': 'same-origin' };
    return super.fetch(path, { ...options, headers: { ...headers, ...options.headers } });
  }

  get<T>(path: string): Promise<T> {
    return this.api<T>(path);
  }

  post<T>(path: string, json: object): Promise<T> {
    return this.api<T>(path, { method: 'POST', json });
  }
}
