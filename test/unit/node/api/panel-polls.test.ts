/** Tests what the history panel's polls and a script's time filters return. */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { closeTestApis, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let users = 0;

beforeAll(async () => {
  api = await openTestApi();
});

afterAll(closeTestApis);

const FROM_PAGE = { 'sec-fetch-site': 'same-origin' };
const HOUR_MS = 3_600_000;

async function setUp() {
  const ana = await api.user(`ana${users++}`);
  const browser = api.browser();
  browser.cookies.set('galaxysession', api.core.accounts.sessions.issue(ana.account).token);
  const history = (await browser.get('/history/create_new_current')).body.id;
  const contents = `/api/histories/${history}/contents?v=dev`;
  const ids: string[] = [];
  /** Appends entries, and waits until the clock has passed their time, as it has by the next poll. */
  const write = async (drafts: { type: string; payload: Record<string, string | number> }[]) => {
    const { view } = await api.core.log.append(ana.account, () => drafts);
    while (Date.now() <= view.changedAt(history)) await yieldToEventLoop();
  };
  const create = (count: number) =>
    write(
      Array.from({ length: count }, () => {
        const id = api.core.ids.next();
        const payload = {
          id,
          history,
          hid: ids.push(id),
          uuid: id,
          createdAt: Date.now(),
          name: 'x',
          extension: 'txt',
        };
        return { type: 'dataset.created', payload };
      }),
    );
  const rename = (...hids: number[]) =>
    write(hids.map((hid) => ({ type: 'dataset.updated', payload: { id: ids[hid - 1] ?? '', name: 'renamed' } })));
  /** A page of Galaxy's client, whose clock is wrong by `skewMs`. */
  const openPage = (skewMs: number, since?: string) => {
    const page = {
      async history() {
        const { body } = await browser.get(`/history/current_history_json${since ? `?since=${since}` : ''}`, FROM_PAGE);
        since = body.update_time;
      },
      async items() {
        const query = `limit=1000&q=update_time-ge&qv=${new Date(Date.now() + skewMs).toISOString()}`;
        return (await browser.get(`${contents}&${query}`, FROM_PAGE)).body.map(({ hid }) => hid);
      },
      poll: () => page.history().then(page.items),
    };
    return page;
  };
  return {
    ana,
    contents,
    create,
    rename,
    openPage,
    list: (query: string) => browser.get(`${contents}&${query}`, FROM_PAGE),
  };
}

it.each([-HOUR_MS, 0, HOUR_MS])(
  'a poll returns each change once, with a clock that is off by %d ms',
  async (skewMs) => {
    const { create, rename, openPage } = await setUp();
    const [page, other] = [openPage(skewMs), openPage(skewMs)];
    await create(3);
    await page.poll();
    await other.poll();
    await rename(1);
    expect(await page.poll()).toEqual([1]);
    await rename(2);
    // The requests of two pages overlap, and the page that is further behind comes second.
    await other.history();
    await page.history();
    await page.items();
    expect(await other.items()).toEqual([2, 1]);
    await rename(3);
    expect(await page.poll()).toEqual([3]);
  },
);

it('a page that was last served by another node also gets the changes of the minute before', async () => {
  const { create, rename, openPage } = await setUp();
  await create(2);
  const page = openPage(0, new Date(Date.now() - 1).toISOString());
  await create(0).then(() => rename(2));
  expect(await page.poll()).toEqual([2, 1]);
});

it('after a burst, a poll has the newest items and those that the page shows', async () => {
  const { create, rename, openPage, list } = await setUp();
  const page = openPage(0);
  await page.poll();
  const newest = Array.from({ length: 100 }, (_, index) => 150 - index);
  await create(150);
  expect(await page.poll()).toEqual(newest);
  await list('order=hid&offset=148&limit=100');
  await rename(...Array.from({ length: 150 }, (_, index) => index + 1));
  expect(await page.poll()).toEqual([...newest, 2, 1]);
});

it("a script's filter is exact, and takes seconds since 1970", async () => {
  const { ana, contents, create } = await setUp();
  await create(1);
  const at = Date.parse(`${(await ana.get(contents)).body[0]?.update_time}Z`);
  const count = async (filter: string, value: string | number) =>
    (await ana.get(`${contents}&q=${filter}&qv=${value}`)).body.length;
  expect(await count('update_time-ge', new Date(at).toISOString())).toBe(1);
  expect(await count('update_time-gt', new Date(at).toISOString())).toBe(0);
  expect([await count('create_time-gt', 1704067200), await count('create_time-lt', '1704067200.5')]).toEqual([1, 0]);
});

it("a page's summary of an older dataset keeps the datatype, on which its open form depends", async () => {
  const { ana, contents, create, list } = await setUp();
  await create(1);
  const later = Date.now() + HOUR_MS;
  const now = vi.spyOn(Date, 'now').mockReturnValue(later);
  onTestFinished(() => now.mockRestore());
  const [summary] = (await list('order=hid')).body;
  expect(summary).toMatchObject({ file_ext: 'txt' });
  expect(summary).not.toHaveProperty('peek');
  expect((await ana.get(contents)).body[0]).not.toHaveProperty('file_ext');
});
