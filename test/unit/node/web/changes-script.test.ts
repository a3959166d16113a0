/** Tests `changes.js`, which waits for a change in place of the client's polls, in a minimal fake browser. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { runInNewContext } from 'node:vm';
import { expect, it, vi } from 'vitest';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const SCRIPT = readFileSync(join(packageRoot(), 'node/web/static/changes.js'), 'utf8');

it('does not make the client poll while it loads items, because the older states could arrive last', async () => {
  class Xhr extends EventTarget {
    status = 200;
    responseText = '';
    open(_method: string, _url: string): void {}
  }
  const store = { startWatchingHistory: vi.fn(), $onAction: () => {} };
  const fetch = vi.fn(async () => Response.json({ outcome: 'changed' }));
  let now = 0;
  runInNewContext(SCRIPT, {
    window: { fetch, galaxyClientRoot: Promise.resolve({ $pinia: { _s: new Map([['historyStore', store]]) } }) },
    location: new URL('https://node.example/'),
    document: new EventTarget(),
    performance: { now: () => now },
    XMLHttpRequest: Xhr,
    ...{ AbortController, URL, URLSearchParams, setTimeout, clearTimeout },
  });
  /** Opens a request, and returns the function that answers it. */
  const open = (url: string) => {
    const request = new Xhr();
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
  const answerItems = open('/api/histories/h/contents?v=dev&limit=1000&q=update_time-ge&qv=1');
  await vi.waitUntil(async () => (await fetch.mock.results[0]?.value)?.bodyUsed);
  await setImmediate();
  expect(store.startWatchingHistory).not.toHaveBeenCalled();
  answerItems([]);
  await setImmediate();
  expect(store.startWatchingHistory).toHaveBeenCalledOnce();
});
