/** Tests streamed JSON responses: their content, backpressure, client disconnects and errors. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { fastify } from 'fastify';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  generateJsonChunks,
  LazyJsonList,
  LazyJsonValue,
  PendingPeek,
  stringifyIndented,
} from '../../../../node/api/http/long-json.js';
import { installJsonStreaming } from '../../../../node/api/http/streamed-responses.js';
import { PEEK_BATCH_SIZE, type PeekRequest } from '../../../../node/data/datasets/peeks.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../../protocol/runtime/event-loop-yielder.js';

const numbers = (length: number) => Array.from({ length }, (_, index) => index);

async function serve(getBody: () => unknown, connectionTimeout = 0) {
  const app = fastify({ forceCloseConnections: true });
  const logged: unknown[] = [];
  const loadPeeks = vi.fn(async (requests: readonly PeekRequest[]) => requests.map(({ dataset }) => dataset));
  installJsonStreaming(app, { error: (fields: unknown) => void logged.push(fields) }, () => ({
    createLoader: () => loadPeeks,
  }));
  // Like the real API server, do not close the connection just because a response is slow.
  app.addHook('onRequest', async (_request, { raw }) => void raw.setTimeout(connectionTimeout, () => {}));
  const closed = new Promise((resolve) =>
    app.get('/', async (_request, { raw }) => {
      raw.once('close', resolve);
      return getBody();
    }),
  );
  onTestFinished(() => app.close());
  return { url: await app.listen({ host: '127.0.0.1', port: 0 }), logged, closed, loadPeeks };
}

/**
 * Serves an endless list to a client that reads nothing. The returned `settled` resolves with the number of items
 * generated once that number stops growing.
 */
async function startStalledResponse(connectionTimeout = 0) {
  let generated = 0;
  function* endless() {
    for (;;) yield generated++;
  }
  const { url, closed } = await serve(() => new LazyJsonList(endless(), () => 'x'.repeat(2000)), connectionTimeout);
  const [response] = (await once(get(url), 'response')) as [IncomingMessage];
  response.on('error', () => {});
  const settled = async () => {
    for (let before = -1; before !== generated && generated < 100_000;) {
      before = generated;
      for (let turn = 0; turn < 50; turn++) await yieldToEventLoop();
    }
    return generated;
  };
  return { response, closed, settled };
}

describe('a streamed response', () => {
  it.each([1, 3000])('loads the peeks of %i datasets in few batches', async (count) => {
    const pending = (n: number) => ({
      object: { peek: new PendingPeek({ dataset: `${n}` } as PeekRequest, (text) => `<${text}>`) },
    });
    const { url, loadPeeks } = await serve(() => numbers(count).map(pending));
    expect(await (await fetch(url)).json()).toEqual(numbers(count).map((n) => ({ object: { peek: `<${n}>` } })));
    expect(loadPeeks.mock.calls.length).toBeLessThanOrEqual(Math.ceil(count / PEEK_BATCH_SIZE));
  });

  it('yields to other requests while it renders a batch of peeks', async () => {
    let inThisTurn = 0;
    const render = () => {
      if (inThisTurn === 0) setImmediate(() => (inThisTurn = 0));
      return String(++inThisTurn);
    };
    const pending = () => ({ peek: new PendingPeek({} as PeekRequest, render) });
    const { url } = await serve(() => new LazyJsonList(numbers(PEEK_BATCH_SIZE), pending));
    const items = (await (await fetch(url)).json()) as { peek: string }[];
    expect(Math.max(...items.map(({ peek }) => Number(peek)))).toBe(ITERATIONS_PER_EVENT_LOOP_YIELD);
  });

  it('equals the output of JSON.stringify, and has a Content-Length if it fits in one batch', async () => {
    const inner = (length: number) => new LazyJsonList(numbers(length), (n) => (n % 7 ? { n, é: '"\n😀' } : undefined));
    const values = [
      inner(0),
      inner(5),
      inner(900),
      numbers(1500),
      { none: undefined, at: new Date(0), list: inner(900), empty: inner(0), last: null },
      new LazyJsonList(numbers(3), (n) => ({ object: { elements: inner(300 * n) }, a: { b: { c: inner(2) } } })),
      { steps: { ...numbers(30).map((n) => new LazyJsonValue(() => (n % 7 ? [n, inner(n)] : undefined))) } },
      { a: { b: [[{ c: Array(20).fill({ text: 'x'.repeat(100_000), none: undefined }) }]] } },
    ];
    let at = 0;
    const { url } = await serve(() => values[at]);
    for (; at < values.length; at++) {
      const response = await fetch(url);
      expect(await response.text()).toBe(JSON.stringify(values[at]));
      expect(response.headers.get('content-type')).toBe('application/json; charset=utf-8');
      expect(response.headers.has('content-length')).toBe(at < 2);
    }
  });

  it('splits a value that repeats a short list at any depth into small pieces', () => {
    const options = numbers(500).map((id) => ({ id, name: 'reads'.repeat(20) }));
    const form = { inputs: [{ cache: numbers(50).map(() => [{ options }]) }] };
    const pieces = [...generateJsonChunks(form)];
    expect(pieces.join('') === JSON.stringify(form)).toBe(true);
    expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(2 * JSON.stringify(options).length);
  });

  it('is generated no faster than the client reads, and stops when the client disconnects', async () => {
    const { response, closed, settled } = await startStalledResponse();
    expect(await settled()).toBeLessThan(50_000);
    response.destroy();
    await closed;
    expect(await settled()).toBeLessThan(50_000);
  });

  it('is closed when the client reads nothing for the connection timeout', async () => {
    await (await startStalledResponse(100)).closed;
  });

  it('returns 500 if its first batch fails, and is aborted and logged if a later one fails', async () => {
    let failsAt = 3;
    const shape = (n: number) => {
      if (n === failsAt) throw new Error('a fault');
      return n;
    };
    const { url, logged } = await serve(() => new LazyJsonList(numbers(900), shape));
    const early = await fetch(url);
    expect([early.status, await early.json()]).toMatchObject([500, { message: 'a fault' }]);
    failsAt = 800;
    await expect(fetch(url).then((response) => response.text())).rejects.toThrow();
    expect(logged).toMatchObject([{ route: 'GET /' }]);
  });
});

it('indents a file, unless its depth would make it hundreds of times larger', () => {
  const shallow = { steps: [numbers(3)] };
  expect(stringifyIndented(shallow)).toBe(JSON.stringify(shallow, null, 4));
  const deep = numbers(200).reduce<object>((inner) => [inner], numbers(50_000));
  expect(stringifyIndented(deep)).toHaveLength(JSON.stringify(deep).length);
});
