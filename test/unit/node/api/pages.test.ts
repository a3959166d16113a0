/** Tests creating, reading, revising and listing pages, and the sanitising of HTML content. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkEmbeddedItems } from '../../../../node/data/pages/embedded-items.js';
import { GALAXY_PAGE_CHARS_MAX, GalaxyPageService } from '../../../../node/data/pages/pages.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let user: TestUser;
let other: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  [user, other] = [await api.user('writer'), await api.user('other')];
});
afterAll(closeTestApis);

const write = (fields: object) => user.post('/api/pages', { title: 'Phages', content_format: 'markdown', ...fields });

it('stores every revision and reverts to an earlier one', async () => {
  const { body: page } = await write({ slug: 'phages', content: '# One' });
  expect(page).toMatchObject({ title: 'Phages', slug: 'phages', content: '# One', username: 'writer' });
  await user.put(`/api/pages/${page.id}`, { content: '# Two', title: 'More phages' });
  const { body: now } = await user.get(`/api/pages/${page.id}`);
  expect(now).toMatchObject({ title: 'More phages', content: '# Two', content_format: 'markdown' });
  const { body: revisions } = await user.get(`/api/pages/${page.id}/revisions`);
  expect(revisions).toHaveLength(2);
  const { status, body: back } = await user.post(`/api/pages/${page.id}/revisions/${revisions[0].id}/revert`);
  expect([status, back]).toMatchObject([200, { content: '# One', edit_source: 'restore' }]);
  expect((await user.get(`/api/pages/${page.id}`)).body).toMatchObject({ content: '# One', title: 'Phages' });
});

it('finds pages by their type, and gives a history’s page a slug only when it is published', async () => {
  const history = (await user.post('/api/histories', {})).body.id;
  const { body: alone } = await write({ title: 'Typed', slug: 'rapport-d-exécution' });
  const { body: attached } = await write({ title: 'Typed', history_id: history, edit_source: 'user' });
  expect([alone, attached]).toMatchObject([{ slug: 'rapport-d-exécution' }, { slug: null, edit_source: null }]);
  const find = async (types: string) =>
    (await user.get(`/api/pages?search=typed type:${types}`)).body.map(({ id }) => id).sort();
  expect([await find('standalone'), await find('history_attached')]).toEqual([[alone.id], [attached.id]]);
  for (const types of ['all', 'standalone,history_attached']) expect(await find(types)).toHaveLength(2);
  await user.put(`/api/pages/${attached.id}/publish`, {});
  expect((await user.get(`/api/pages/${attached.id}`)).body).toMatchObject({ slug: 'typed' });
  for (const { id } of [alone, attached]) await user.delete(`/api/pages/${id}`);
  for (const slug of ['É', 'e\u0301', 'a/b']) expect((await write({ slug })).status, slug).toBe(400);
});

it('stores a long text in full, and rejects one over the limit', async () => {
  const text = 'Ωx🧬\n'.repeat(50_000);
  const { body: page } = await write({ title: 'Long', content: text });
  expect((await user.get(`/api/pages/${page.id}`)).body).toMatchObject({ content: text });
  expect((await write({ title: 'Longer', content: 'x'.repeat(GALAXY_PAGE_CHARS_MAX + 1) })).status).toBe(413);
});

it('derives a slug from the title, and rejects a duplicate or invalid slug', async () => {
  const title = 'Two words: Ü';
  expect((await write({ title })).body.slug).toBe('two-words');
  expect((await write({ title })).body.slug).toBe('two-words-2');
  const taken = {
    err_code: 400006,
    err_msg: expect.stringMatching(/already use the identifier "two-words" for another page/),
  };
  expect(await write({ slug: 'two-words' })).toMatchObject({ status: 400, body: taken });
  expect(await write({ slug: '../x' })).toMatchObject({ status: 400, body: { err_code: 400004 } });
  expect((await write({ title: ' ' })).status).toBe(400);
});

it('removes scripts and event handlers from HTML content', async () => {
  const content = '<p onclick="x()">A <b>page</b></p><script>alert(1)</script><a href="javascript:alert(1)">b</a>';
  const { body } = await write({ title: 'HTML', content, content_format: 'html' });
  expect(body).toMatchObject({ content: '<p>A <b>page</b></p><a>b</a>' });
});

it("gives only the owner's editor the source of an HTML page, so that saving loses nothing", async () => {
  const content = '<p style="color:red"><a name="top">A</a></p><!-- draft -->';
  const url = `/api/pages/${(await write({ title: 'Styled', content, content_format: 'html' })).body.id}`;
  await user.put(`${url}/share_with_users`, { user_ids: [other.account] });
  const browse = async ({ account }: TestUser) => {
    const cookie = `galaxysession=${api.core.accounts.sessions.issue(account).token}`;
    return JSON.parse((await api.anonymous.get(url, { cookie, 'sec-fetch-site': 'same-origin' })).text);
  };
  await user.post(`${url}/revisions`, { content: `${(await browse(user)).content_editor}B` });
  const shown = '<p><a>A</a></p>B';
  expect(await browse(user)).toMatchObject({ content: shown, content_editor: `${content}B`, content_format: 'html' });
  for (const page of [await browse(other), (await user.get(url)).body]) expect(page.content_editor).toBe(shown);
  await user.put(`${url}/share_with_users`, { user_ids: [] });
});

it('only the owner can list, read, delete and undelete a private page', async () => {
  const { body: page } = await write({ title: 'Mine' });
  const titles = async (query: string) => (await user.get(`/api/pages?search=mine${query}`)).body.map((one) => one.id);
  expect(await titles('')).toEqual([page.id]);
  expect((await other.get('/api/pages')).body).toEqual([]);
  for (const response of [
    await other.get(`/api/pages/${page.id}`),
    await other.put(`/api/pages/${page.id}`, { title: 'Theirs' }),
    await other.delete(`/api/pages/${page.id}`),
  ]) {
    expect(response.status).toBe(403);
  }
  expect((await user.delete(`/api/pages/${page.id}`)).status).toBe(204);
  expect(await titles('')).toEqual([]);
  expect(await titles('&deleted=true')).toEqual([page.id]);
  expect(await titles('+is:deleted+title:+%22mine%22')).toEqual([page.id]);
  expect((await user.put(`/api/pages/${page.id}/undelete`)).status).toBe(204);
  expect(await titles('')).toEqual([page.id]);
});

const block = (line: string) => `\`\`\`galaxy\n${line}\n\`\`\`\n`;

it('saves a revision as the page editor does', async () => {
  const url = `/api/pages/${(await write({})).body.id}/revisions`;
  const content = block('history_dataset_link(history_dataset_id=0123456789abcdef, label="a, (b)")');
  expect((await user.post(url, { content })).body).toMatchObject({ content, content_format: 'markdown' });
  expect((await other.post(url, { content })).status).toBe(403);
  expect((await user.post(url, {})).body).toMatchObject({ err_code: 400005 });
  expect((await user.post(url, { content: block('oops') })).status).toBe(400);
  expect((await user.get(url)).body).toHaveLength(2);
});

it.each([
  ['markdown', block('tool_stdout(job_id)'), 400013],
  ['markdown', block('history_link(history_id=mine)'), 400009],
  ['html', '<div class="embedded-item" id="History-mine"></div>', 400009],
  ['html', '<div id="Recipe-0123456789abcdef" class="a embedded-item"></div>', 400008],
] as const)('rejects the %s %j, unless the page already contains it', async (content_format, content, err_code) => {
  expect(await write({ content, content_format })).toMatchObject({ status: 400, body: { err_code } });
  expect(() => checkEmbeddedItems(content_format, `${content}more`, content)).not.toThrow();
});

it('does not check a directive that is quoted as an example', async () => {
  expect((await write({ content: `\`\`\`\`\n${block('history_link(history_id=ID)')}\`\`\`\`` })).status).toBe(200);
});

it('reports that PDF export is unavailable', async () => {
  const url = `/api/pages/${(await write({})).body.id}.pdf`;
  expect(await user.get(url)).toMatchObject({ status: 501, body: { err_code: 501002 } });
  expect((await other.get(url)).status).toBe(403);
});

it.each([
  [false, 'maximum of'],
  [true, 'accepted'],
])('counts only live pages towards the limit (10,000 pages with deleted = %s)', async (deleted, outcome) => {
  const append = async (_account: string, build: (view: unknown) => unknown) => {
    build({ get: () => undefined, list: () => Array(10_000).fill({ deleted }) });
    throw new Error('accepted');
  };
  const pages = new GalaxyPageService({ log: { append }, ids: { next: () => 'a' }, clock: { now: () => 0 } } as never);
  await expect(pages.create('a', { title: 'One more' }, { text: '', format: 'html' })).rejects.toThrow(outcome);
});
