/** Tests `changes.js`, which waits for a change in place of the client's polls, in a minimal fake browser. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { runInNewContext } from 'node:vm';
import { expect, it, vi } from 'vitest';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const SCRIPT = readFileSync(join(packageRoot(), 'node/web/static/changes.js'), 'utf8');

const ORIGIN = 'https://node.example';

class Xhr extends EventTarget {
  status = 200;
  responseText = '';
  open(_method: string, _url: string): void {}
}

/** Runs the script until it has begun its first wait. */
async function openPage(fetch: (input: string | Request) => Promise<Response>) {
  class PageXhr extends Xhr {}
  const store = { startWatchingHistory: vi.fn(), $onAction: () => {} };
  const window = { fetch, galaxyClientRoot: Promise.resolve({ $pinia: { _s: new Map([['historyStore', store]]) } }) };
  let now = 0;
  runInNewContext(SCRIPT, {
    window,
    location: new URL(ORIGIN),
    document: new EventTarget(),
    performance: { now: () => now },
    XMLHttpRequest: PageXhr,
    ...{ AbortController, Request, Response, URL, URLSearchParams, setTimeout: () => {}, clearTimeout: () => {} },
  });
  /** Opens a request, and returns the function that answers it. */
  const open = (url: string) => {
    const request = new PageXhr();
    request.open('GET', url);
    return (body: unknown) => {
      request.responseText = JSON.stringify(body);
      request.dispatchEvent(new Event('loadend'));
    };
  };
  await setImmediate();
  open('/history/current_history_json')({ update_time: '1' });
  now = 60_000;
  open('/history/current_history_json?since=1')({ update_time: '2' });
  return { window, store, open };
}

it('does not make the client poll while it loads items, because the older states could arrive last', async () => {
  const changed = Response.json({ outcome: 'changed' });
  const { store, open } = await openPage(() => setImmediate(changed));
  const answerItems = open('/api/histories/h/contents?v=dev&limit=1000&q=update_time-ge&qv=1');
  await vi.waitUntil(() => changed.bodyUsed);
  await setImmediate();
  expect(store.startWatchingHistory).not.toHaveBeenCalled();
  answerItems([]);
  await setImmediate();
  expect(store.startWatchingHistory).toHaveBeenCalledOnce();
});

it('asks the node for the unread count after the user has read a notification', async () => {
  let waits = 0;
  let polls = 0;
  let unread = 1;
  const { window } = await openPage(async (input) => {
    if (typeof input === 'string')
      return ++waits === 1 ? Response.json({ outcome: 'unchanged', notices: 'a' }) : new Promise(() => {});
    if (input.method === 'PUT') unread = 0;
    else polls += 1;
    return Response.json({ total_unread_count: unread });
  });
  const poll = async () => (await window.fetch(new Request(`${ORIGIN}/api/notifications/status?since=1`))).json();
  await vi.waitUntil(() => waits === 2);
  await poll();
  expect(await poll()).toMatchObject({ total_unread_count: 1 });
  expect(polls).toBe(1);
  await window.fetch(new Request(`${ORIGIN}/api/notifications`, { method: 'PUT' }));
  expect(await poll()).toMatchObject({ total_unread_count: 0 });
});
