/** Pages: written, read back, revised, found; what could run in a page of HTML is not handed out. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { PAGE_CHARS_MAX } from '../../../../node/data/pages/pages.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let user: TestUser;
let other: TestUser;

beforeAll(async () => {
  const api = await openTestApi();
  [user, other] = [await api.user('writer'), await api.user('other')];
});
afterAll(closeTestApis);

const write = (fields: object) => user.post('/api/pages', { title: 'Phages', content_format: 'markdown', ...fields });

it('keeps every text that was saved, and goes back to an earlier one', async () => {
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

it('takes a long text, whole, and refuses one that is too long', async () => {
  const text = 'Ωx🧬\n'.repeat(50_000);
  const { body: page } = await write({ title: 'Long', content: text });
  expect((await user.get(`/api/pages/${page.id}`)).body).toMatchObject({ content: text });
  expect((await write({ title: 'Longer', content: 'x'.repeat(PAGE_CHARS_MAX + 1) })).status).toBe(413);
});

it('makes an address of the title, and refuses one that is taken or none', async () => {
  const title = 'Two words: Ü';
  expect((await write({ title })).body.slug).toBe('two-words');
  expect((await write({ title })).body.slug).toBe('two-words-2');
  const taken = { err_code: 400006, err_msg: expect.stringMatching(/is used by another/) };
  expect(await write({ slug: 'two-words' })).toMatchObject({ status: 400, body: taken });
  expect(await write({ slug: '../x' })).toMatchObject({ status: 400, body: { err_code: 400004 } });
  expect((await write({ title: ' ' })).status).toBe(400);
});

it('hands out HTML without what could run', async () => {
  const content = '<p onclick="x()">A <b>page</b></p><script>alert(1)</script><a href="javascript:alert(1)">b</a>';
  const { body } = await write({ title: 'HTML', content, content_format: 'html' });
  expect(body).toMatchObject({ content: '<p>A <b>page</b></p><a>b</a>' });
});

it('is its owner’s: lists, deletes, undeletes; others do not find it', async () => {
  const { body: page } = await write({ title: 'Mine' });
  const titles = async (query: string) => (await user.get(`/api/pages?search=mine${query}`)).body.map((one) => one.id);
  expect(await titles('')).toEqual([page.id]);
  expect((await other.get('/api/pages')).body).toEqual([]);
  for (const answer of [
    await other.get(`/api/pages/${page.id}`),
    await other.put(`/api/pages/${page.id}`, { title: 'Theirs' }),
    await other.delete(`/api/pages/${page.id}`),
  ]) {
    expect(answer.status).toBe(403);
  }
  expect((await user.delete(`/api/pages/${page.id}`)).status).toBe(204);
  expect(await titles('')).toEqual([]);
  expect(await titles('&deleted=true')).toEqual([page.id]);
  expect((await user.put(`/api/pages/${page.id}/undelete`)).status).toBe(204);
  expect(await titles('')).toEqual([page.id]);
});
