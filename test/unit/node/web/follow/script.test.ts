import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { packageRoot } from '../../../../../protocol/runtime/package.js';

const FILE = join(packageRoot(), 'node/web/static/follow.js');
const SCRIPTS = ['page-requests.js', 'banner.js', 'follow.js'].map((name) => join(dirname(FILE), name));
const NODE = 'https://uppsala.example';
const NETWORK = 'https://net.example';

type FakeResponse =
  { status: number; headers?: Record<string, string>; body?: object } | 'broken' | 'aborted' | 'late' | 'hangs';
type Handler = (event?: unknown) => void;

/** Returns the status of a node that has one finding about the user's data. */
const missing = (state: string, text: string) => ({
  accountRisk: { findings: [{ state, text, remedy: 'Do this.' }], isChecking: false },
});

/** A minimal fake browser that runs `follow.js`. Timers fire only when the test triggers them. */
class FakePage {
  readonly asked: { url: string; options: Record<string, unknown> }[] = [];
  /** The requests that were sent with `XMLHttpRequest`. */
  readonly sent: { url: string; method: string; headers: Headers }[] = [];
  /** Stands in for page-work.js, which the tests in a browser cover. */
  readonly work = { isAtStake: () => false, whenIdle: (_action: () => void) => {} };
  readonly wentTo: string[] = [];
  readonly timers: { run: () => void; ms: number; gone: boolean }[] = [];
  banner: { text: string; parts: { tag: string; textContent: string; href?: string; onclick?: Handler }[] } | undefined;
  address: string | undefined;
  answer: (url: string) => FakeResponse;
  private readonly window: Record<string, unknown>;

  constructor(
    network: object | undefined,
    path = '/histories/list?a=1',
    hash = '',
    answer: (url: string) => FakeResponse = () => ({ status: 200, body: {} }),
  ) {
    const page = this;
    this.answer = answer;
    class Xhr extends EventTarget {
      status = 0;
      headers: Record<string, string> = {};
      private url = '';
      private options = { method: '', headers: new Headers() };
      open(method: string, url: string): void {
        this.url = url.replace(NODE, '');
        this.options = { method, headers: new Headers() };
      }
      setRequestHeader(name: string, value: string): void {
        this.options.headers.set(name, value);
      }
      getResponseHeader(name: string): string | null {
        return this.headers[name] ?? null;
      }
      abort(): void {
        for (const type of ['abort', 'loadend']) this.dispatchEvent(new Event(type));
      }
      send(): void {
        page.sent.push({ url: this.url, ...this.options });
        this.dispatchEvent(new Event('loadstart'));
        const answer = page.answer(this.url);
        if (answer === 'hangs') return;
        this.status = typeof answer === 'object' ? answer.status : 0;
        this.headers = (typeof answer === 'object' && answer.headers) || {};
        const type = { broken: 'error', aborted: 'abort' }[answer as string] ?? 'load';
        for (const one of [type, 'loadend']) this.dispatchEvent(new Event(one));
      }
    }
    const location = {
      origin: NODE,
      href: NODE + path + hash,
      pathname: path.split('?')[0],
      search: path.includes('?') ? `?${path.split('?')[1]}` : '',
      hash,
      replace: (url: string) => this.wentTo.push(url),
    };
    this.window = {
      ...(network ? { galaxyNetwork: network } : {}),
      location,
      galaxyWork: this.work,
      addEventListener: () => {},
      dispatchEvent: () => {},
      ...{ AbortController, Event, Headers, ProgressEvent: Event },
      history: { state: null, replaceState: (_state: unknown, _title: string, url: string) => (this.address = url) },
      document: { createElement: (tag: string) => this.element(tag), body: { append: () => {} } },
      fetch: (input: string | Request, options: Record<string, unknown> = {}) =>
        this.fetch((typeof input === 'string' ? input : input.url).replace(NODE, ''), options),
      XMLHttpRequest: Xhr,
      Request: class extends Request {
        constructor(url: string, init?: RequestInit) {
          super(new URL(url, NODE), init);
        }
      },
      AbortSignal: { timeout: () => undefined, any: () => undefined },
      URL,
      setTimeout: (run: () => void, ms: number) => {
        const timer = { run, ms, gone: false };
        this.timers.push(timer);
        return timer;
      },
      clearTimeout: (timer: { gone: boolean }) => {
        timer.gone = true;
      },
    };
    this.window.window = this.window;
    for (const file of SCRIPTS) runInNewContext(readFileSync(file, 'utf8'), this.window);
  }

  get script(): { fetch: (url: string, options?: object) => Promise<unknown>; XMLHttpRequest: new () => XhrLike } {
    return this.window as never;
  }

  /** Sends a request from the page with `XMLHttpRequest`, as axios does. Returns the events that the page gets. */
  call(method: string, url: string): string[] {
    const request = new this.script.XMLHttpRequest();
    const seen: string[] = [];
    for (const type of ['loadstart', 'load', 'error', 'abort', 'loadend'])
      request.addEventListener(type, () => seen.push(type === 'load' ? String(request.status) : type));
    request.open(method, url);
    request.send();
    return seen;
  }

  /** Gives the page unsaved work, and the pass that such a page asks for. */
  edit(pass: string | undefined): void {
    this.work.isAtStake = () => true;
    if (pass) (this.window.galaxyRequests as { usePass(pass: string): void }).usePass(pass);
  }

  /** Waits until pending promise callbacks have run. */
  async settle(): Promise<void> {
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  }

  /** Fires all pending timers, and repeats this `times` times. */
  async pass(times: number): Promise<void> {
    for (let time = 0; time < times; time++) {
      await this.settle();
      for (const timer of this.timers.splice(0)) if (!timer.gone) timer.run();
    }
    await this.settle();
  }

  asks(start: string): number {
    return this.asked.filter(({ url }) => url.startsWith(start)).length;
  }

  private async fetch(url: string, options: Record<string, unknown>): Promise<unknown> {
    this.asked.push({ url, options });
    const answer = this.answer(url);
    if (answer === 'hangs') return new Promise(() => {});
    if (answer === 'broken') throw new TypeError('Failed to fetch');
    if (answer === 'late') throw Object.assign(new Error('timed out'), { name: 'TimeoutError' });
    if (answer === 'aborted') throw Object.assign(new Error('aborted'), { name: 'AbortError' });
    const { status, headers = {}, body = {} } = answer;
    return { status, ok: status < 400, headers: new Map(Object.entries(headers)), json: async () => body };
  }

  private element(tag: string): object {
    if (tag !== 'div') return { tag, style: {} };
    const page = this;
    page.banner = { text: '', parts: [] };
    const { banner } = page;
    return {
      style: {},
      dataset: {},
      setAttribute(name: string, value: string) {
        expect([name, value]).toEqual(['role', 'status']);
      },
      set textContent(text: string) {
        banner.text = text;
        banner.parts = [];
      },
      append: (part: (typeof banner.parts)[number]) => banner.parts.push(part),
      remove() {
        page.banner = undefined;
      },
    };
  }
}

interface XhrLike extends EventTarget {
  status: number;
  open(method: string, url: string): void;
  send(): void;
}

const network = { url: NETWORK, account: '0123456789abcdef' };
const HOME_URL = `${NETWORK}/api/network/home?to=${encodeURIComponent('/histories/list?a=1')}&account=0123456789abcdef`;
const GO_URL = `${NETWORK}/network/go?to=%2Fhistories%2Flist%3Fa%3D1`;
/** The expected navigation target after a move. The fragment is the number of changes that were in progress. */
const MOVED_URL = `${GO_URL}#galaxy-moved=0`;
const ready = { status: 200, body: { ready: true, url: GO_URL, retryAfterMs: 0, reasons: [] } };
const unchanged = (origin: string) => ({ status: 200, body: { ...ready.body, isHere: true, origin } });
const notYet = { status: 200, body: { ready: false, url: GO_URL, retryAfterMs: 500, reasons: [] } };

/** Simulates a dead node: requests to it fail, and the network returns the given responses in order. */
function deadNode(...responses: FakeResponse[]): (url: string) => FakeResponse {
  let turn = 0;
  return (url) => {
    if (!url.startsWith(NETWORK)) return 'broken';
    const answer = responses[Math.min(turn, responses.length - 1)] as FakeResponse;
    turn += 1;
    return answer;
  };
}

describe('follow.js', () => {
  it('ignores requests that succeed, return an ordinary error, are aborted or go to another origin', async () => {
    const page = new FakePage(network);
    const responses: Record<string, FakeResponse> = {
      '/ok': { status: 200 },
      '/gone': { status: 410 },
      '/wrong': { status: 500 },
      '/aborted': 'aborted',
      'https://other.example/x': 'broken',
    };
    page.answer = (url) => responses[url] ?? 'broken';
    for (const url of Object.keys(responses)) {
      page.call('GET', url);
      await page.script.fetch(url, url === '/aborted' ? { signal: AbortSignal.abort() } : {}).catch(() => {});
    }
    await page.pass(2);
    expect(page.asks(NETWORK)).toBe(0);
    expect([page.banner, page.wentTo]).toEqual([undefined, []]);
  });

  it('polls the network when the node is unreachable, and navigates once a home node is ready', async () => {
    const page = new FakePage(network);
    page.answer = deadNode(notYet, notYet, ready);
    page.call('GET', '/history/current_history_json');
    await page.settle();
    expect(page.asked.at(-1)).toMatchObject({ url: HOME_URL, options: { credentials: 'include', cache: 'no-store' } });
    expect(page.banner?.text).toBe('Your Galaxy is moving to another node…');
    await page.pass(2);
    expect(page.asks(HOME_URL)).toBe(3);
    expect(page.wentTo).toEqual([MOVED_URL]);
  });

  it('shows why and for how long the network is waiting for the node', async () => {
    const page = new FakePage(network);
    const held = { status: 200, body: { ...notYet.body, hold: 'it is waited for 50 s' } };
    page.answer = deadNode(held);
    page.call('GET', '/history/current_history_json');
    await page.settle();
    expect(page.banner?.text).toBe('Your Galaxy node is unavailable: it is waited for 50 s.');
  });

  it('also monitors fetch, and passes the error on to the page', async () => {
    const page = new FakePage(network);
    page.answer = deadNode(ready);
    await expect(page.script.fetch('/api/histories', { method: 'POST' })).rejects.toThrow('Failed to fetch');
    await page.settle();
    expect(page.wentTo).toEqual([`${GO_URL}#galaxy-moved=1`]);
  });

  it('navigates immediately when the node reports that the account has moved', async () => {
    const page = new FakePage(network);
    const moved = { status: 410, headers: { 'x-galaxy-moved': `${NETWORK}/network/go` } };
    page.answer = (url) => (url.startsWith(NETWORK) ? ready : url === '/api/version' ? { status: 200 } : moved);
    page.call('GET', '/history/current_history_json');
    await page.settle();
    expect(page.asks('/api/version')).toBe(0);
    expect(page.wentTo).toEqual([MOVED_URL]);
  });

  it('removes the banner if a node that has reported a move serves the user again', async () => {
    const page = new FakePage(network);
    page.edit(undefined);
    let ofNode: FakeResponse = { status: 410, headers: { 'x-galaxy-moved': `${NETWORK}/network/go` } };
    page.answer = (url) => (url.startsWith(NETWORK) ? unchanged(NODE) : ofNode);
    const events = page.call('GET', '/api/jobs');
    await page.settle();
    expect(page.banner?.text).toContain('moving');
    ofNode = { status: 200, body: { id: network.account } };
    await page.pass(3);
    expect([page.banner, page.wentTo, events]).toEqual([undefined, [], ['loadstart', '200', 'loadend']]);
  });

  it('stays on the page if the node responds again', async () => {
    const page = new FakePage(network);
    let up = false;
    page.answer = (url) => (url.startsWith(NETWORK) ? notYet : up ? { status: 200 } : 'broken');
    page.call('POST', '/api/tools');
    await page.settle();
    expect(page.banner).toBeDefined();
    up = true;
    await page.pass(2);
    expect([page.banner, page.wentTo]).toEqual([undefined, []]);
  });

  it.each<[string, FakeResponse, FakeResponse, string[]]>([
    ['stays if its unchanged home is slow', 'late', unchanged(NODE), []],
    ['stays if its unchanged home is slow at another address', 'late', unchanged(NETWORK), []],
    ['stays if the node and the coordinator are both slow', 'late', 'late', []],
    ['stays if requests fail at the address to which it would return', 'broken', unchanged(NODE), []],
    ['leaves a failing address that the network no longer uses', 'broken', unchanged(NETWORK), [MOVED_URL]],
    ['leaves a silent node that is no longer the home', 'late', ready, [MOVED_URL]],
  ])('%s', async (_, ofNode, ofNetwork, wentTo) => {
    const page = new FakePage({ ...network, node: 'P' });
    const responses: Record<string, FakeResponse> = { [NETWORK]: { status: 200 }, [`${HOME_URL}&node=P`]: ofNetwork };
    page.answer = (url) => responses[url] ?? (url === '/api/version' ? ofNode : 'broken');
    page.call('GET', '/x');
    await page.pass(8);
    expect([...new Set(page.wentTo)]).toEqual(wentTo);
    expect(page.banner?.text).toContain(wentTo.length === 0 ? 'slow to respond' : 'moving');
  });

  it('counts the changes that got no answer, and never resends them', async () => {
    const page = new FakePage(network);
    page.answer = deadNode(notYet, ready);
    expect(page.call('POST', '/api/tools')).toEqual(['loadstart', 'error', 'loadend']);
    page.call('GET', '/api/histories');
    await page.pass(2);
    expect(page.wentTo).toEqual([`${GO_URL}#galaxy-moved=1`]);
    expect(page.sent.map(({ method }) => method)).toEqual(['POST']);
  });

  it("follows when a reverse proxy answers in place of its node, but not after the node's own 503", async () => {
    const page = new FakePage(network);
    page.answer = () => ({ status: 503, headers: { 'x-galaxy-node': 'Uppsala' } });
    expect(page.call('GET', '/x')).toEqual(['loadstart', '503', 'loadend']);
    page.answer = (url) => (url.startsWith(NETWORK) ? ready : { status: 502 });
    page.call('GET', '/x');
    await page.settle();
    expect(page.wentTo).toEqual([MOVED_URL]);
  });

  it('shows a closable banner about possibly lost changes after the move, and cleans the URL', async () => {
    for (const [count, text] of [
      ['1', '1 change may'],
      ['2', '2 changes may'],
    ] as const) {
      const page = new FakePage(network, '/histories/list?a=1', `#galaxy-moved=${count}`);
      expect(page.address).toBe('/histories/list?a=1');
      await page.settle();
      expect(page.banner?.text).toContain(text);
      expect(page.banner?.parts[0]?.href).toMatch(/^\/galaxy-node\/help\/users\//);
      page.banner?.parts.find(({ tag }) => tag === 'button')?.onclick?.();
      expect(page.banner).toBeUndefined();
    }
    const odd = new FakePage(network, '/', '#galaxy-moved=<b>');
    await odd.settle();
    expect([odd.banner, odd.address]).toEqual([undefined, undefined]);
  });

  it('lists the data that is unavailable after the move, until the former home is back', async () => {
    let body = missing('unavailable', 'Unavailable: 3 changes.');
    const page = new FakePage(network, '/', '#galaxy-moved=0', () => ({ status: 200, body }));
    await page.settle();
    expect(page.banner?.text).toBe('Unavailable: 3 changes. Do this.');
    body = missing('unavailable', 'Unavailable: 1 change.');
    await page.pass(1);
    expect(page.banner?.text).toBe('Unavailable: 1 change. Do this.');
    body = { accountRisk: { findings: [], isChecking: false } };
    await page.pass(1);
    expect(page.banner).toBeUndefined();
    await page.pass(3);
    expect(page.asks('/api/node/status')).toBe(3);
  });

  it('waits while the node looks for the data, and shows a closed banner again when the data is lost', async () => {
    let body: object = { accountRisk: { findings: [], isChecking: true } };
    const page = new FakePage(network, '/', '#galaxy-moved=0', () => ({ status: 200, body }));
    await page.settle();
    body = missing('unavailable', 'Unavailable: 1 file.');
    await page.pass(1);
    expect(page.banner?.text).toContain('Unavailable: 1 file.');
    page.banner?.parts.find(({ tag }) => tag === 'button')?.onclick?.();
    await page.pass(1);
    expect(page.banner).toBeUndefined();
    body = missing('lost', 'Lost: 1 file.');
    await page.pass(3);
    expect([page.banner?.text, page.asks('/api/node/status')]).toEqual(['Lost: 1 file. Do this.', 4]);
  });

  it('shows no banner after the move if all data is available', async () => {
    const page = new FakePage(network, '/', '#galaxy-moved=0', () => ({ status: 200, body: {} }));
    await page.pass(3);
    expect([page.banner, page.address]).toEqual([undefined, '/']);
    expect(page.asks('/api/node/status')).toBe(1);
  });

  it('stays on the network’s address when requests succeed again, and lists unavailable data if the node changed', async () => {
    const page = new FakePage({ ...network, url: NODE });
    const from = (name: string) => ({ status: 200, headers: { 'x-galaxy-node': name } });
    page.answer = () => from('Uppsala');
    page.call('GET', '/x');
    let up = false;
    page.answer = (url) => (url.includes('/api/network/home') ? ready : up ? from('Freiburg') : 'broken');
    page.call('POST', '/x');
    await page.pass(2);
    expect(page.banner?.text).toBe('Your Galaxy is moving to another node…');
    up = true;
    await page.pass(2);
    expect([page.banner, page.wentTo, page.asks('/api/node/status')]).toEqual([undefined, [], 0]);
    const body = { id: network.account, ...missing('unavailable', 'Unavailable: 2 datasets.') };
    page.answer = () => ({ ...from('Freiburg'), body });
    page.call('GET', '/x');
    await page.settle();
    expect(page.banner?.text).toContain('Unavailable: 2 datasets.');
  });

  it('navigates only to the network, whatever URL the response contains', async () => {
    const page = new FakePage(network);
    page.answer = deadNode({ status: 200, body: { ready: true, url: 'https://evil.example/' } });
    page.call('GET', '/x');
    await page.settle();
    expect(page.wentTo).toEqual([MOVED_URL]);
  });

  it('navigates to the network’s address if it is reachable but its API is blocked for this page', async () => {
    const page = new FakePage(network);
    page.answer = (url) => (url === NETWORK ? { status: 200 } : 'broken');
    page.call('GET', '/x');
    await page.pass(3);
    expect(page.wentTo).toEqual([MOVED_URL]);
  });

  it('eventually stops retrying and shows a link', async () => {
    const page = new FakePage(network);
    page.answer = () => 'broken';
    page.call('POST', '/x');
    await page.pass(4);
    expect(page.banner?.text).toMatch(/Neither this Galaxy nor its network can be reached/);
    await page.pass(100);
    expect(page.asks(HOME_URL)).toBe(90);
    expect(page.banner?.parts.map(({ tag, href }) => [tag, href])).toEqual([['a', GO_URL]]);
    expect(page.wentTo).toEqual([]);
  });

  it('checks the node when a request is slow', async () => {
    const page = new FakePage(network);
    page.answer = (url) => (url === '/quick' ? { status: 200 } : 'hangs');
    page.call('GET', '/quick');
    await page.script.fetch('/quick');
    await page.settle();
    expect(page.timers.filter(({ gone }) => !gone)).toEqual([]);
    page.call('GET', '/slow');
    const [watched] = page.timers.filter(({ gone }) => !gone);
    expect(watched?.ms).toBe(10_000);
    page.answer = deadNode(ready);
    watched?.run();
    await page.settle();
    expect(page.wentTo).toEqual([MOVED_URL]);
  });
});

describe('a page with unsaved work', () => {
  const NEXT = 'https://freiburg.example';
  const UPLOAD = '/api/upload/resumable_upload/1';
  const fromNext = (status: number, more = {}) => ({ status, headers: { 'x-galaxy-node': 'Freiburg', ...more } });

  function openMovedPage(former: FakeResponse, atNext: (path: string) => FakeResponse = () => fromNext(200)) {
    const page = new FakePage(network);
    page.answer = (url) => {
      if (url.startsWith(NETWORK)) return { status: 200, body: { ...ready.body, origin: NEXT } };
      if (url === `${NEXT}/api/whoami`) return { status: 200, body: { id: network.account } };
      return url.startsWith(NEXT) ? atNext(url.slice(NEXT.length)) : former;
    };
    return page;
  }

  it.each([
    ['without effect', { 'x-galaxy-effect': 'none' }, '200', 1],
    ['after it may have had an effect', {}, '410', 0],
  ])('repeats a change at the new home only if it was rejected without effect: %s', async (_, more, seen, repeats) => {
    const page = openMovedPage({ status: 410, headers: { 'x-galaxy-moved': NETWORK, ...more } });
    page.edit('the pass');
    const events = page.call('POST', '/api/tools');
    await page.pass(2);
    expect([events, page.wentTo]).toEqual([['loadstart', seen, 'loadend'], []]);
    const atNext = page.sent.filter(({ url }) => url === `${NEXT}/api/tools`);
    expect(atNext.map(({ headers }) => headers.get('x-galaxy-pass'))).toEqual(Array(repeats).fill('the pass'));
    expect(page.banner?.text).toContain(repeats === 1 ? 'Finish your upload or edit' : '1 change may not');
  });

  it("asks for an upload's offset until its bytes have reached the new home", async () => {
    let answers = 0;
    const page = openMovedPage('broken', (path) =>
      path === UPLOAD && ++answers < 6 ? fromNext(503, { 'retry-after': '2' }) : fromNext(200),
    );
    page.edit('the pass');
    const events = page.call('HEAD', UPLOAD);
    await page.pass(8);
    expect([events, answers]).toEqual([['loadstart', '200', 'loadend'], 6]);
  });

  it('ends a chunk that waits for a silent machine, so that the client resumes', async () => {
    const page = openMovedPage('hangs');
    page.edit('the pass');
    const events = page.call('PATCH', UPLOAD);
    const { answer } = page;
    page.answer = (url) => (url === '/api/version' ? 'late' : answer(url));
    await page.pass(2);
    expect(events).toEqual(['loadstart', 'error', 'loadend']);
  });

  it('follows once the work is done', async () => {
    const page = openMovedPage('broken');
    page.edit('the pass');
    page.work.whenIdle = (action) => action();
    page.call('GET', '/x');
    await page.settle();
    expect(page.wentTo).toEqual([MOVED_URL]);
  });

  it('stays and says what to do if it has no pass', async () => {
    const page = openMovedPage('broken');
    page.edit(undefined);
    page.call('GET', '/x');
    await page.pass(5);
    expect([page.wentTo, page.asks(NEXT)]).toEqual([[], 0]);
    expect(page.banner?.text).toContain('this page cannot reach it. Copy what you have typed.');
  });
});
