/** Tests the e-mails that a node sends: password reset links, job notifications and error reports. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

let api: TestApi;
let ada: TestUser;
let ben: TestUser;

beforeAll(async () => {
  api = await openTestApi({
    'mail.server': '127.0.0.1:25',
    'mail.from': 'galaxy@institute.example',
    'mail.reportsTo': 'help@institute.example',
  });
  ada = await api.user('ada');
  ben = await api.user('ben');
});
afterAll(closeTestApis);

/** Waits for the e-mail that follows the first `since` e-mails, and returns it. */
const nextEmail = async (since: number) => {
  await vi.waitFor(() => expect(api.letters.length).toBeGreaterThan(since), HANG_MS);
  return api.letters[since] as (typeof api.letters)[number];
};
const tokenIn = (text: string) => /\/login\/start\?token=(\S+)/.exec(text)?.[1] ?? '';
const signIn = (password: string) => api.core.accounts.signIn({ login: 'ada', password, from: 'here' });

it('an e-mailed password reset link works exactly once', async () => {
  const since = api.letters.length;
  const requested = await api.anonymous.post('/user/reset_password', { email: 'ada@example.org' });
  const email = await nextEmail(since);
  expect(email.to).toBe('ada@example.org');
  expect(email.text).toContain('https://galaxy.example/login/start?token=');
  const stranger = await api.anonymous.post('/user/reset_password', { email: 'nobody@example.org' });
  expect(stranger.body).toEqual(requested.body);

  const choice = { token: tokenIn(email.text), password: 'a new password', confirm: 'a new password' };
  const mismatch = await api.anonymous.post('/user/change_password', { ...choice, confirm: 'a slip' });
  expect([mismatch.status, mismatch.body.err_msg]).toEqual([400, "Passwords don't match."]);
  const chosen = await api.anonymous.post('/user/change_password', choice);
  expect(chosen.status).toBe(200);
  expect(String(chosen.headers['set-cookie'])).toContain('galaxysession=');
  expect((await signIn('a new password')).account).toBe(ada.account);
  const again = await api.anonymous.post('/user/change_password', {
    ...choice,
    password: 'another',
    confirm: 'another',
  });
  expect([again.status, again.body.err_msg]).toEqual([400, expect.stringContaining('This password reset link')]);
  expect((await signIn('a new password')).account).toBe(ada.account);
});

it('a reset link from an administrator needs no e-mail and works only for its own account', async () => {
  const { url } = await api.passwords.issue(ada.account);
  const [head, body, signature] = tokenIn(url).split('.');
  const payload = JSON.parse(Buffer.from(body ?? '', 'base64url').toString());
  const forged = Buffer.from(JSON.stringify({ ...payload, account: ben.account })).toString('base64url');
  const fields = { password: 'of somebody else', confirm: 'of somebody else' };
  const tried = await api.anonymous.post('/user/change_password', {
    token: `${head}.${forged}.${signature}`,
    ...fields,
  });
  expect(tried.status).toBe(400);
  const crossSiteBody = { token: tokenIn(url), ...fields };
  const crossSite = await api.anonymous.post('/user/change_password', crossSiteBody, {
    origin: 'https://elsewhere.example',
  });
  expect([crossSite.status, crossSite.headers['set-cookie']]).toEqual([403, undefined]);
  expect((await api.anonymous.post('/user/change_password', { token: tokenIn(url), ...fields })).status).toBe(200);
});

it('a reset link revokes the API keys only if the user chooses so', async () => {
  const { accounts } = api.core;
  const { account } = await accounts.signUp({ email: 'cy@example.org', username: 'cyril', password: 'the first one' });
  const key = await accounts.keys.create(account);
  for (const revoke_api_keys of [undefined, true]) {
    const choice = { token: tokenIn((await api.passwords.issue(account)).url), password: 'another one' };
    expect((await api.anonymous.post('/user/change_password', { ...choice, revoke_api_keys })).status).toBe(200);
    expect((await accounts.keys.accountOf(key))?.account).toBe(revoke_api_keys ? undefined : account);
  }
});

it('sends one e-mail when all jobs of a request have finished', async () => {
  const since = api.letters.length;
  const history = (await ben.post('/api/histories', { name: 'phages' })).body.id;
  const data = (await ben.paste(history, 'a\n')).body.outputs[0].id;
  const inputs = { input1: { src: 'hda', id: data }, send_email_notification: true };
  const ran = await ben.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs });
  expect(ran.status).toBe(200);
  expect(api.letters.length).toBe(since);
  await api.jobs.finish(ben.account, ran.body.jobs[0].id, { out_file1: 'a\n' });
  const email = await nextEmail(since);
  expect([email.to, email.subject]).toEqual(['ben@example.org', 'Galaxy: 1 job in "phages" finished']);
  await vi.waitFor(async () => {
    const view = await api.core.log.view(ben.account);
    expect([...view.list('jobNotice')].map(({ sent }) => sent)).toEqual([true]);
  }, HANG_MS);
});

it('sends a notification once, even if recording it fails at first', async () => {
  const since = api.letters.length;
  const history = (await ben.post('/api/histories', { name: 'moving' })).body.id;
  const data = (await ben.paste(history, 'a\n')).body.outputs[0].id;
  const inputs = { input1: { src: 'hda', id: data }, send_email_notification: true };
  const { body } = await ben.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs });
  const { log } = api.core;
  const append = log.append.bind(log);
  // The first append is the job's outcome, and the second records the notification.
  const spy = vi.spyOn(log, 'append').mockImplementationOnce(append).mockRejectedValueOnce(new Error('sealed'));
  await api.jobs.finish(ben.account, body.jobs[0].id, { out_file1: 'a\n' });
  await vi.waitFor(() => expect(spy).toHaveResolvedTimes(2), HANG_MS);
  spy.mockRestore();
  // The queue sends in order, so a second copy would arrive before this reset link.
  await api.anonymous.post('/user/reset_password', { email: 'ben@example.org' });
  await nextEmail(since + 1);
  expect(api.letters.slice(since).filter(({ subject }) => subject.includes('"moving"'))).toHaveLength(1);
});

it('does not scan previously sent notices when a job finishes', async () => {
  const since = api.letters.length;
  const history = (await ben.post('/api/histories', { name: 'more phages' })).body.id;
  const data = (await ben.paste(history, 'a\n')).body.outputs[0].id;
  const inputs = { input1: { src: 'hda', id: data }, send_email_notification: true };
  const { body } = await ben.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs });
  const list = vi.spyOn(MaterialisedAccountView.prototype, 'list');
  await api.jobs.finish(ben.account, body.jobs[0].id, { out_file1: 'a\n' });
  await nextEmail(since);
  const kinds = list.mock.calls.map(([kind]) => kind);
  list.mockRestore();
  expect(kinds).not.toContain('jobNotice');
});

it('sends a job error report to mail.reportsTo, and only for the job’s owner', async () => {
  const since = api.letters.length;
  const history = (await ben.post('/api/histories', { name: 'failures' })).body.id;
  const data = (await ben.paste(history, 'a\n')).body.outputs[0].id;
  const inputs = { input1: { src: 'hda', id: data } };
  const { body } = await ben.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs });
  const job = body.jobs[0].id;
  await api.jobs.finish(ben.account, job, { out_file1: '' }, { message: 'it broke' });
  const report = { dataset_id: body.outputs[0].id, message: 'please help' };
  expect((await ada.post(`/api/jobs/${job}/error`, report)).status).toBe(403);
  const sent = await ben.post(`/api/jobs/${job}/error`, report);
  expect(sent.body).toEqual({ messages: [[expect.any(String), 'success']] });
  const email = await nextEmail(since);
  expect([email.to, email.replyTo]).toEqual(['help@institute.example', 'ben@example.org']);
  expect(email.text).toMatch(/please help[\s\S]*it broke/);
});

it('keeps names with line breaks on one line in subjects, notices and error reports', async () => {
  const since = api.letters.length;
  const forged = 'x\r\nUser: eve\u2028User: eve\u0085User: eve';
  const history = (await ben.post('/api/histories', { name: forged })).body.id;
  const data = (await ben.paste(history, 'a\n')).body.outputs[0].id;
  const inputs = { input1: { src: 'hda', id: data }, send_email_notification: true };
  const { jobs, outputs } = (await ben.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs })).body;
  await ben.put(`/api/histories/${history}/contents/${outputs[0].id}`, { name: forged });
  await api.jobs.finish(ben.account, jobs[0].id, { out_file1: 'a\n' });
  const notice = await nextEmail(since);
  await ben.post(`/api/jobs/${jobs[0].id}/error`, { dataset_id: outputs[0].id });
  const report = await nextEmail(since + 1);
  const lines = [notice, report].flatMap(({ subject, text }) => `${subject}\n${text}`.split(/[\r\n\u2028\u0085]/));
  expect(lines.filter((line) => line.startsWith('User:'))).toEqual(['User: ben <ben@example.org>']);
  expect(lines.filter((line) => line.includes('x User: eve User: eve User: eve'))).toHaveLength(5);
});
