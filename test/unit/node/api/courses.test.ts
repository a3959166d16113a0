/** Tests the API of courses, what a report reveals, and what it costs. */
import { afterEach, expect, it, vi } from 'vitest';
import { COURSE_DEPARTURES_MAX } from '../../../../node/accounts/courses/enrolments.js';
import { accountErrors } from '../../../../node/accounts/errors.js';
import { createCourseServices } from '../../../../node/app/course-services.js';
import { buildImportedJob } from '../../../../node/data/model-store/imported-jobs.js';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

const END = '2999-01-01';

afterEach(closeTestApis);

it('only administrators manage courses, and only they and the trainers see one', async () => {
  const api = await openTestApi();
  const [root, ada, ben] = [await api.user('root', { admin: true }), await api.user('ada'), await api.user('ben')];
  const fields = { name: 'RNA', trainers: ['ada'], end: END };
  expect((await ada.post('/api/courses', fields)).status).toBe(403);
  for (const wrong of [{ trainers: ['nobody'] }, { end: '2020-01-01' }, { places: 0 }, { start: '3000-01-01' }])
    expect((await root.post('/api/courses', { ...fields, ...wrong })).status).toBe(400);
  expect(api.core.accounts.roles.list({ deleted: false })).toEqual([]);

  const { body: course } = await root.post('/api/courses', { ...fields, grants_access: true });
  expect(course).toMatchObject({ state: 'running', role: { name: 'training-rna' }, trainers: [{ id: ada.account }] });
  expect((await root.post('/api/courses', fields)).status).toBe(409);
  const path = `/api/courses/${course.id}`;
  for (const one of [path, `${path}/jobs`])
    expect([(await ada.get(one)).status, (await ben.get(one)).status]).toEqual([200, 404]);
  expect([(await ada.get('/api/courses')).body, (await ben.get('/api/courses')).body]).toEqual([[course], []]);
  expect([(await ada.put(path, { places: 1 })).status, (await ada.delete(path)).status]).toEqual([403, 403]);
  expect((await root.put(path, { role: 'other' })).body).toMatchObject({ grants_access: false });
  expect((await root.delete(path)).body).toMatchObject({ state: 'ended' });
  expect((await ada.get(`${path}/jobs`)).status).toBe(409);
});

it('a tally names no tool that a user has named, and reads only the accounts that have changed', async () => {
  const { core, user } = await openTestApi();
  const [jobs, toolbox] = [{ local: () => undefined }, { tool: () => undefined }];
  const { courses, enrolments, courseTally } = createCourseServices(core, { jobs, toolbox, siteUrl: () => '' });
  const found = await courses.create({ name: 'RNA', end: Date.parse(END) });
  const submit = (account: string, createdAt = core.runtime.clock.now()) =>
    core.log.append(account, () => [
      createDraftEntry('job.submitted', {
        ...{ id: core.ids.next(), history: core.ids.next(), tool: 'confidential', toolVersion: '1', createdAt },
        ...{ params: { text: 'confidential' }, inputs: {}, outputs: {} },
      }),
    ]);
  const accounts: string[] = [];
  for (const name of ['ada', 'ben', 'cleo']) {
    const { account } = await user(name);
    await submit(account, 1);
    await enrolments.join(found, account);
    await submit(account);
    accounts.push(account);
  }
  // This is the job of a history that the participant has copied from another user.
  await core.log.append(accounts[0] as string, () => {
    const job = { tool_id: 'cat1', encoded_id: '1', state: 'ok' } as Parameters<typeof buildImportedJob>[0];
    const ids = { datasets: new Map(), collections: new Map() };
    const context = { history: core.ids.next(), node: 'n', ids, timeOf: () => core.runtime.clock.now() };
    const { submitted, outcome } = buildImportedJob(job, core.ids.next(), context);
    return [createDraftEntry('job.submitted', submitted), createDraftEntry('job.outcome', outcome)];
  });
  const first = await courseTally.tally(found.course.id, accounts);
  expect(first.tools).toEqual([{ name: 'Own or unlisted tool', counts: { new: 3 } }]);
  expect(JSON.stringify(first)).not.toContain('confidential');

  await submit(accounts[1] as string);
  const reads = vi.spyOn(core.log, 'view');
  expect((await courseTally.tally(found.course.id, accounts)).tools[0]?.counts).toEqual({ new: 4 });
  expect(reads.mock.calls.map(([account]) => account)).toEqual([accounts[1]]);
  reads.mockRestore();
});

it('a user cannot join and leave without end', async () => {
  const { core, user } = await openTestApi();
  const [jobs, toolbox] = [{ local: () => undefined }, { tool: () => undefined }];
  const { courses, enrolments } = createCourseServices(core, { jobs, toolbox, siteUrl: () => '' });
  const { account } = await user('ada');
  const found = await courses.create({ name: 'RNA', end: Date.parse(END) });
  for (let n = 0; n < COURSE_DEPARTURES_MAX; n += 1) {
    await enrolments.join(found, account);
    await enrolments.leave(found, account);
  }
  await expect(enrolments.join(found, account)).rejects.toMatchObject({ code: 'courses/left-often' });
});

it('a draining node still erases a participant', async () => {
  const { core, user } = await openTestApi();
  const [jobs, toolbox] = [{ local: () => undefined }, { tool: () => undefined }];
  const { courses, enrolments } = createCourseServices(core, { jobs, toolbox, siteUrl: () => '' });
  const { account } = await user('ada');
  await enrolments.join(await courses.create({ name: 'RNA', end: Date.parse(END) }), account);
  const append = vi.spyOn(core.institutions, 'append').mockRejectedValueOnce(accountErrors('institution-frozen'));
  await courses.erase(account);
  expect(append).toHaveBeenCalledOnce();
});

it("a draining node still erases a directory's user", async () => {
  const { core, user } = await openTestApi();
  const { account } = await user('ada');
  await core.accounts.vouched.confirm(account, { source: 'ldap', subject: 'ada' });
  const append = vi.spyOn(core.institutions, 'append').mockRejectedValueOnce(accountErrors('institution-frozen'));
  await core.accounts.administration.erase(account);
  expect(append).toHaveBeenCalledOnce();
});
