/** A client for an in-process server that stores cookies and sends origin headers, as a browser does. */
import type { InjectOptions, LightMyRequestResponse } from 'fastify';

export const TEST_BROWSER_ORIGIN = 'http://localhost';

export class InProcessBrowser {
  readonly cookies = new Map<string, string>();
  private readonly paths = new Map<string, string>();

  constructor(private readonly inject: (options: InjectOptions) => Promise<LightMyRequestResponse>) {}

  async send(options: InjectOptions): Promise<LightMyRequestResponse> {
    const method = options.method ?? 'GET';
    const response = await this.inject({
      ...options,
      headers: {
        host: 'localhost',
        accept: 'text/html',
        'sec-fetch-site': 'same-origin',
        ...(method === 'GET' || method === 'HEAD' ? {} : { origin: TEST_BROWSER_ORIGIN }),
        cookie: this.cookiesFor(String(options.url ?? '/')),
        ...options.headers,
      },
    });
    for (const { name, value, path } of response.cookies) {
      if (value === '') this.cookies.delete(name);
      else this.cookies.set(name, value);
      this.paths.set(name, path ?? '/');
    }
    return response;
  }

  private cookiesFor(url: string): string {
    const sent = [...this.cookies].filter(([name]) => url.startsWith(this.paths.get(name) ?? '/'));
    return sent.map(([name, value]) => `${name}=${value}`).join('; ');
  }

  get(url: string): Promise<LightMyRequestResponse> {
    return this.send({ method: 'GET', url });
  }

  /** Opens the sign-in page and reads the token that the client would send back. */
  async csrf(): Promise<string> {
    const { body } = await this.get('/login/start');
    const token = /"session_csrf_token":"([0-9a-f]+)"/.exec(body)?.[1];
    if (token === undefined) throw new Error(`the page has no token: ${body.slice(0, 200)}`);
    return token;
  }

  async signUp(person: { email: string; username: string; password: string }): Promise<LightMyRequestResponse> {
    const session_csrf_token = await this.csrf();
    const payload = { ...person, confirm: person.password, subscribe: null, session_csrf_token };
    return this.send({ method: 'POST', url: '/user/create', payload });
  }

  async signIn(login: string, password: string): Promise<LightMyRequestResponse> {
    const payload = { login, password, redirect: null, session_csrf_token: await this.csrf() };
    return this.send({ method: 'POST', url: '/user/login', payload });
  }
}
