/** Tests notification delivery, permissions, preferences and broadcasts. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { mailErrors, OutgoingMailQueue } from '../../../../node/accounts/mail/mail.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let admin: TestUser;
let ben: TestUser;
let cleo: TestUser;

beforeAll(async () => {
  api = await openTestApi({ 'mail.server': '127.0.0.1:25', 'mail.from': 'galaxy@institute.example' });
  admin = await api.user('ada', { admin: true });
  ben = await api.user('ben');
  cleo = await api.user('cleo');
});
afterAll(closeTestApis);

const message = (subject: string, change = {}) => ({
  ...{ source: 'admin', variant: 'info', category: 'message', ...change },
  content: { category: 'message', subject, message: 'The cluster is **down** on Monday.' },
});
const notify = (recipients: object, notification: object) =>
  admin.post('/api/notifications', { recipients, notification });
const subjects = async (user: TestUser) =>
  (await user.get('/api/notifications')).body.map(({ content }) => content.subject);

it('delivers a notification once to each named user and group member', async () => {
  const group = await api.core.accounts.roles.createGroup(
    { name: 'lab', users: [ben.account], roles: [] },
    { ownRole: false },
  );
  const sent = await notify({ user_ids: [ben.account, cleo.account], group_ids: [group.id] }, message('Monday'));
  expect([sent.status, sent.body]).toMatchObject([200, { total_notifications_sent: 2 }]);
  expect([await subjects(ben), await subjects(cleo), await subjects(admin)]).toEqual([['Monday'], ['Monday'], []]);
  expect(await subjects(api.anonymous)).toEqual([]);
  expect((await ben.post('/api/notifications', { recipients: {}, notification: message('no') })).status).toBe(403);
});

it('only the recipient can read or delete a notification', async () => {
  const [{ id }] = (await ben.get('/api/notifications')).body;
  const unread = async () => (await ben.get('/api/notifications/status?since=2020-01-01T00:00:00')).body;
  expect(await unread()).toMatchObject({ total_unread_count: 1 });
  for (const method of ['GET', 'PUT', 'DELETE']) {
    expect((await cleo.request(method, `/api/notifications/${id}`, { seen: true })).status).toBe(404);
  }
  expect((await cleo.put('/api/notifications', { notification_ids: [id], changes: { deleted: true } })).body).toEqual({
    updated_count: 0,
  });
  expect((await ben.put(`/api/notifications/${id}`, { seen: true })).status).toBe(204);
  expect(await unread()).toMatchObject({ total_unread_count: 0, notifications: [{ id }] });
  expect((await ben.delete('/api/notifications', { notification_ids: [id] })).body).toEqual({ updated_count: 1 });
  expect(await subjects(ben)).toEqual([]);
});

it('follows the user’s delivery preferences, but always delivers urgent notifications', async () => {
  const choice = (enabled: boolean, email: boolean) => ({
    preferences: { message: { enabled, channels: { push: true, email } } },
  });
  const since = api.letters.length;
  expect((await ben.put('/api/notifications/preferences', choice(true, true))).body).toMatchObject(choice(true, true));
  await notify({ user_ids: [ben.account] }, message('By mail'));
  await expect
    .poll(() => api.letters.slice(since).map(({ to, subject }) => [to, subject]))
    .toEqual([['ben@example.org', 'Galaxy: By mail']]);
  await ben.put('/api/notifications/preferences', choice(false, false));
  expect((await notify({ user_ids: [ben.account] }, message('Unwanted'))).body).toMatchObject({
    total_notifications_sent: 0,
  });
  await notify({ user_ids: [ben.account] }, message('Fire', { variant: 'urgent' }));
  expect(await subjects(ben)).toEqual(['Fire', 'By mail']);
  expect(
    (
      await ben.put('/api/notifications/preferences', {
        preferences: { nonsense: choice(true, true).preferences.message },
      })
    ).status,
  ).toBe(400);
});

it('delivers to all recipients even when the mail queue is full', async () => {
  vi.spyOn(OutgoingMailQueue.prototype, 'send').mockRejectedValueOnce(mailErrors('full', { max: 1 }));
  const urgent = message('Flood', { variant: 'urgent' });
  const sent = await notify({ user_ids: [ben.account, admin.account] }, urgent);
  expect(sent.body).toMatchObject({ total_notifications_sent: 2 });
  for (const caller of [ben, admin]) expect(await subjects(caller)).toContain('Flood');
});

it('shows a broadcast only to administrators until its publication time', async () => {
  const content = {
    subject: 'Maintenance',
    message: 'Tonight',
    action_links: [{ action_name: 'More', link: 'https://example.org' }],
  };
  const later = { source: 'admin', variant: 'warning', content, publication_time: '2100-01-01T00:00:00' };
  const created = await admin.post('/api/notifications/broadcast', later);
  const { id } = created.body.notification;
  const path = `/api/notifications/broadcast/${id}`;
  expect((await api.anonymous.get(path)).status).toBe(404);
  expect((await admin.get(path)).body).toMatchObject({ content, publication_time: '2100-01-01T00:00:00.000000' });
  expect((await ben.put(path, { publication_time: '2020-01-01T00:00:00' })).status).toBe(403);
  expect((await admin.put(path, { publication_time: '2020-01-01T00:00:00' })).status).toBe(204);
  expect((await api.anonymous.get('/api/notifications/broadcast')).body).toMatchObject([{ id }]);
  const script = {
    ...later,
    content: { ...content, action_links: [{ action_name: 'More', link: 'javascript:alert(1)' }] },
  };
  expect((await admin.post('/api/notifications/broadcast', script)).status).toBe(400);
});
