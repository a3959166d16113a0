/** Tests the event stream over a socket. The events' names and fields are those that Galaxy's client reads. */
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { closeTestApis, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

const SUBSCRIPTIONS = '/api/events/history-subscriptions';

async function openScene() {
  const api = await openTestApi({ listen: '127.0.0.1:0' });
  const { url } = await api.server.start();
  const [ada, bob] = [await api.user('ada'), await api.user('bob', { admin: true })];
  const createHistory = async (user: typeof ada) => (await user.post('/api/histories', {})).body.id as string;
  async function listen(headers: Record<string, string>) {
    const closing = new AbortController();
    onTestFinished(() => closing.abort());
    const response = await fetch(`${url}/api/events/stream`, { headers, signal: closing.signal });
    const stream = {
      response,
      text: '',
      until: (part: string) => vi.waitFor(() => expect(stream.text).toContain(part), HANG_MS),
    };
    const sink = new WritableStream<string>({
      write(part) {
        stream.text += part;
      },
    });
    const ended = response.body!.pipeThrough(new TextDecoderStream()).pipeTo(sink);
    ended.catch(() => {});
    await stream.until('event: ready\n');
    return Object.assign(stream, { ended });
  }
  return { api, ada, bob, createHistory, listen };
}

const keyOf = ({ key }: { key: string }) => ({ 'x-api-key': key });
const cookieOf = ({ cookies }: ReturnType<TestApi['browser']>) => ({
  cookie: `galaxysession=${cookies.get('galaxysession')}`,
});

it('names each own history that changes, uncompressed, and none of another user', async () => {
  const { ada, bob, createHistory, listen } = await openScene();
  await createHistory(ada);
  const stream = await listen(keyOf(ada));
  expect(stream.response.headers.get('content-type')).toMatch(/^text\/event-stream/);
  expect(stream.response.headers.get('content-encoding')).toBeNull();
  const [foreign, own] = [await createHistory(bob), await createHistory(ada)];
  await stream.until(`event: history_update\ndata: {"history_ids":["${own}"]}\n`);
  expect(stream.text).not.toContain(foreign);
});

it('follows a subscribed history only while the caller may read it', async () => {
  const { ada, bob, createHistory, listen } = await openScene();
  const [hidden, withdrawn, shared] = [await createHistory(bob), await createHistory(bob), await createHistory(bob)];
  for (const id of [withdrawn, shared]) await bob.put(`/api/histories/${id}/publish`);
  const stream = await listen(keyOf(ada));
  expect((await ada.post(SUBSCRIPTIONS, { history_ids: [hidden, withdrawn, shared] })).status).toBe(204);
  for (const id of [withdrawn, shared]) await stream.until(id);
  expect(stream.text).not.toContain(hidden);
  for (const step of ['unpublish', 'disable_link_access']) await bob.put(`/api/histories/${withdrawn}/${step}`);
  const change = async (ids: string[]) => {
    stream.text = '';
    for (const id of ids) await bob.paste(id, 'more\n');
    await stream.until(shared);
  };
  await change([shared]);
  await change([hidden, withdrawn, shared]);
  await change([shared]);
  expect([hidden, withdrawn].filter((id) => stream.text.includes(id))).toEqual([]);
  expect((await ada.delete(SUBSCRIPTIONS, { history_ids: [shared] })).status).toBe(204);
});

it('sends what changed after the last event to a reader who comes back', async () => {
  const { ada, createHistory, listen } = await openScene();
  await createHistory(ada);
  const missed = await createHistory(ada);
  const stream = await listen({ ...keyOf(ada), 'last-event-id': '2020-01-01T00:00:00.000000' });
  await stream.until(missed);
  await stream.until('event: notification_status\ndata: {"total_unread_count":0,');
});

it('sends a broadcast to a caller without an account', async () => {
  const { bob, listen } = await openScene();
  const stream = await listen({});
  const content = { category: 'broadcast', subject: 'Maintenance', message: 'Tonight' };
  await bob.post('/api/notifications/broadcast', { source: 'admin', variant: 'info', content });
  await stream.until('event: broadcast_update\n');
});

it('follows the history of an anonymous user', async () => {
  const { api, listen } = await openScene();
  const visitor = api.browser();
  const { id } = (await visitor.get('/history/current_history_json')).body;
  const stream = await listen(cookieOf(visitor));
  stream.text = '';
  await visitor.paste(id, 'mine\n');
  await stream.until(id);
});

it('ends at a sign-out and with its key, before it says any more', async () => {
  const { api, ada, createHistory, listen } = await openScene();
  const { token, session } = await api.core.accounts.openSession(ada.account);
  const [page, script] = [await listen({ cookie: `galaxysession=${token}` }), await listen(keyOf(ada))];
  await api.core.accounts.signOut(session);
  const later = await createHistory(ada);
  await page.ended;
  expect(page.text).not.toContain(later);
  await ada.delete(`/api/users/${ada.account}/api_key`);
  await script.ended;
});

it('answers like a poll beyond the limit, and ends when the node stops', async () => {
  const { api, ada, listen } = await openScene();
  const held = await Promise.all(Array.from({ length: 16 }, () => listen(keyOf(ada))));
  const extra = await listen(keyOf(ada));
  await extra.ended;
  expect(extra.text).toMatch(/^id: .+\n\nretry: \d+\n\n$/m);
  await api.server.stop();
  await Promise.all(held.map(({ ended }) => ended));
  expect(held.filter(({ text }) => text.includes('retry'))).toEqual([]);
});
