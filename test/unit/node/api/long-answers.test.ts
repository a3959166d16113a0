/** Answers that are sent in slices: their bytes, and what a slow client, one that goes and a fault do to them. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { fastify } from 'fastify';
import { describe, expect, it, onTestFinished } from 'vitest';
import { LazyJsonList } from '../../../../node/api/http/long-json.js';
import { installJsonStreaming } from '../../../../node/api/http/streamed-responses.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';

const numbers = (length: number) => Array.from({ length }, (_, index) => index);

async function serving(answer: () => unknown, connectionTimeout = 0) {
  const app = fastify({ forceCloseConnections: true, connectionTimeout });
  const logged: unknown[] = [];
  installJsonStreaming(app, { error: (fields: unknown) => void logged.push(fields) });
  // As the real door does, for which an answer may take its time.
  app.addHook('onRequest', async (_request, { raw }) => void raw.on('timeout', () => {}));
  const closed = new Promise((resolve) =>
    app.get('/', async (_request, { raw }) => {
      raw.once('close', resolve);
      return answer();
    }),
  );
  onTestFinished(() => app.close());
  return { url: await app.listen({ host: '127.0.0.1', port: 0 }), logged, closed };
}

/** A list without an end, for a client that reads nothing. It is resolved when no item was made for many turns. */
async function stalled(connectionTimeout = 0) {
  let made = 0;
  function* endless() {
    for (;;) yield made++;
  }
  const { url, closed } = await serving(() => new LazyJsonList(endless(), () => 'x'.repeat(2000)), connectionTimeout);
  const [response] = (await once(get(url), 'response')) as [IncomingMessage];
  response.on('error', () => {});
  const settled = async () => {
    for (let before = -1; before !== made && made < 100_000; ) {
      before = made;
      for (let turn = 0; turn < 50; turn++) await yieldToEventLoop();
    }
    return made;
  };
  return { response, closed, settled };
}

describe('a long answer', () => {
  it('has the bytes of JSON.stringify, and its length when it is one slice', async () => {
    const inner = (length: number) => new LazyJsonList(numbers(length), (n) => (n % 7 ? { n, é: '"\n😀' } : undefined));
    const values = [
      inner(0),
      inner(5),
      inner(900),
      numbers(1500),
      { none: undefined, at: new Date(0), list: inner(900), empty: inner(0), last: null },
      new LazyJsonList(numbers(3), (n) => ({ object: { elements: inner(300 * n) }, a: { b: { c: inner(2) } } })),
    ];
    let at = 0;
    const { url } = await serving(() => values[at]);
    for (; at < values.length; at++) {
      const answer = await fetch(url);
      expect(await answer.text()).toBe(JSON.stringify(values[at]));
      expect(answer.headers.get('content-type')).toBe('application/json; charset=utf-8');
      expect(answer.headers.has('content-length')).toBe(at < 2);
    }
  });

  it('is made no faster than its client reads, and no more when the client has gone', async () => {
    const { response, closed, settled } = await stalled();
    expect(await settled()).toBeLessThan(50_000);
    response.destroy();
    await closed;
    expect(await settled()).toBeLessThan(50_000);
  });

  it('ends when its client has stopped reading for the timeout of the connection', async () => {
    await (await stalled(100)).closed;
  });

  it('is an error when it fails in its first slice, and is cut off and logged when it fails later', async () => {
    let failsAt = 3;
    const shape = (n: number) => {
      if (n === failsAt) throw new Error('a fault');
      return n;
    };
    const { url, logged } = await serving(() => new LazyJsonList(numbers(900), shape));
    const early = await fetch(url);
    expect([early.status, await early.json()]).toMatchObject([500, { message: 'a fault' }]);
    failsAt = 800;
    await expect(fetch(url).then((answer) => answer.text())).rejects.toThrow();
    expect(logged).toMatchObject([{ route: 'GET /' }]);
  });
});
