/** Tests that pages and saved visualisations can be shared like histories: by link, publicly or with named users. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const KINDS = [
  {
    path: '/api/pages',
    letter: 'p',
    page: 'page',
    made: { title: 'What we found', content: '# Phages', content_format: 'markdown' },
    shown: { content: '# Phages' },
  },
  {
    path: '/api/visualizations',
    letter: 'v',
    page: 'visualization',
    made: { title: 'What we found', type: 'texts', config: { dataset_id: 'x' } },
    shown: { latest_revision: { config: { dataset_id: 'x' } } },
  },
] as const;

describe.each(KINDS)('$path', ({ path, letter, page, made, shown }) => {
  async function withItem() {
    const api = await openTestApi();
    const [ana, bob, eve] = [await api.user('ana'), await api.user('bob'), await api.user('eve')];
    const { id } = (await ana.post(path, made)).body;
    const ids = async (caller: typeof ana, query = '') =>
      (await caller.get(`${path}${query}`)).body.map((one) => one.id);
    return { ...api, ana, bob, eve, id, url: `${path}/${id}`, ids };
  }

  it('is accessible by link until the owner disables the link', async () => {
    const { ana, bob, browser, id, url } = await withItem();
    expect(await bob.get(url)).toMatchObject({ status: 403 });
    expect((await ana.get(`${url}/sharing`)).body).toMatchObject({ title: 'What we found', importable: false });
    const opened = (await ana.put(`${url}/enable_link_access`)).body;
    expect(opened).toMatchObject({ importable: true, published: false });
    const link = `/${opened.username_and_slug}`;
    expect(await bob.get(`/u/ana/${letter}/what-we-found`)).toMatchObject({ status: 404 });
    for (const reader of [bob, browser()]) {
      expect(await reader.get(url)).toMatchObject({ status: 403 });
      expect(await reader.get(link)).toMatchObject({
        status: 302,
        headers: { location: `/published/${page}?id=${id}` },
      });
      expect((await reader.get(url)).body).toMatchObject({ id, username: 'ana', ...shown });
    }
    await ana.put(`${url}/disable_link_access`);
    expect(await bob.get(url)).toMatchObject({ status: 403 });
  });

  it('is listed for all users when published', async () => {
    const { ana, bob, anonymous, id, url, ids } = await withItem();
    expect(await ids(bob)).toEqual([]);
    expect((await ana.put(`${url}/publish`)).body).toMatchObject({ importable: true, published: true });
    expect(await ids(bob)).toEqual([id]);
    expect(await ids(anonymous, '?show_own=false')).toEqual([id]);
    expect(await ids(ana, '?show_own=false&show_published=true')).toEqual([id]);
    expect(await ids(bob, '?show_published=false')).toEqual([]);
    expect(await ids(bob, '?search=found user:ana')).toEqual([id]);
    expect(await ids(bob, '?search=user:bob')).toEqual([]);
    expect((await ana.put(`${url}/unpublish`)).body).toMatchObject({ importable: true, published: false });
    expect(await ids(bob)).toEqual([]);
  });

  it('is accessible only to the users that it is shared with', async () => {
    const { ana, bob, eve, id, url, ids } = await withItem();
    const rejected = await ana.put(`${url}/share_with_users`, { user_ids: ['nobody@example.org'] });
    expect(rejected.body).toMatchObject({ errors: ['nobody@example.org is not a valid Galaxy user.'] });
    const given = await ana.put(`${url}/share_with_users`, { user_ids: ['bob@example.org'] });
    expect(given.body).toMatchObject({
      errors: [],
      users_shared_with: [{ id: bob.account, email: 'bob@example.org' }],
    });
    expect((await bob.get(url)).body).toMatchObject({ id });
    expect(await ids(bob, '?show_own=false&show_published=false&show_shared=true')).toEqual([id]);
    expect(await eve.get(url)).toMatchObject({ status: 403 });
    expect(await ids(eve, '?show_shared=true')).toEqual([]);
    await ana.put(`${url}/share_with_users`, { user_ids: [] });
    expect(await bob.get(url)).toMatchObject({ status: 403 });
  });

  it('has a unique slug, and only its owner can change the item or its sharing', async () => {
    const { ana, bob, url } = await withItem();
    const other = (await ana.post(path, { ...made, title: 'Other' })).body.id;
    await ana.put(`${url}/publish`);
    expect((await ana.put(`${url}/slug`, { new_slug: 'mine' })).status).toBe(204);
    expect((await ana.put(`${path}/${other}/slug`, { new_slug: 'mine' })).status).toBe(409);
    expect((await ana.put(`${url}/slug`, { new_slug: 'Not So' })).status).toBe(400);
    expect((await ana.get(`${url}/sharing`)).body).toMatchObject({ username_and_slug: `u/ana/${letter}/mine` });
    for (const response of [
      await bob.put(url, { title: 'Taken' }),
      await bob.get(`${url}/sharing`),
      await bob.put(`${url}/unpublish`),
      await bob.put(`${url}/share_with_users`, { user_ids: [] }),
      await bob.put(`${url}/slug`, { new_slug: 'taken' }),
    ]) {
      expect(response).toMatchObject({ status: 403, body: { err_code: 403003 } });
    }
    expect((await ana.get(url)).body).toMatchObject({ title: 'What we found', slug: 'mine' });
  });
});

it.each(KINDS)('listing one page of $path reads fewer records than listing everything', async ({ path, made }) => {
  const ana = await (await openTestApi()).user('ana');
  for (const title of ['one', 'two', 'three', 'four']) await ana.post(path, { ...made, title });
  const get = vi.spyOn(MaterialisedAccountView.prototype, 'get');
  const countReads = async (limit: number) => {
    get.mockClear();
    const found = (await ana.get(`${path}?sort_by=create_time&sort_desc=true&limit=${limit}`)).body as unknown as {
      title: string;
    }[];
    return { titles: found.map(({ title }) => title), looked: get.mock.calls.length };
  };
  const [first, whole] = [await countReads(1), await countReads(4)];
  get.mockRestore();
  expect([first.titles, whole.titles]).toEqual([['four'], ['four', 'three', 'two', 'one']]);
  expect(first.looked).toBeLessThan(whole.looked);
});

it('imports another user’s visualisation only once it is published', async () => {
  const api = await openTestApi();
  const [ana, bob] = [await api.user('ana'), await api.user('bob')];
  const { id } = (await ana.post('/api/visualizations', { title: 'Genes', type: 'texts', config: { one: 1 } })).body;
  expect((await bob.post(`/api/visualizations?import_id=${id}`)).status).toBe(403);
  await ana.put(`/api/visualizations/${id}/publish`);
  const copy = (await bob.post(`/api/visualizations?import_id=${id}`)).body;
  expect((await bob.get(`/api/visualizations/${copy.id}`)).body).toMatchObject({
    title: "Copy of 'Genes'",
    username: 'bob',
    latest_revision: { config: { one: 1 } },
  });
});
