/** The options `reuse.*`, and whom a node believes and asks, in a simulated network. */

import { expect, it, vi } from 'vitest';
import { assessReuse } from '../../../bin/doctor/reuse.js';
import type { CheckedCourse } from '../../../node/commands/courses.js';
import type { JobExplanation } from '../../../node/commands/jobs.js';
import { parseReuseReason } from '../../../node/jobs/rules/reuse-reasons.js';
import type { NodeOptions } from '../../../node/options.js';
import { createDraftEntry, type JobOutcome } from '../../../protocol/account/entries.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { REUSE_TASK } from '../../sim/task-faults.js';
import type { SimUser } from '../../sim/user.js';
import { createSimApiClient } from '../../support/placement-scene.js';

const tools = [{ id: 'align' }, { id: 'subsample' }];
const READS = 'reads\n';
const REUSED = 'The result is that of job';

/** A teacher at Uppsala has published a job, and Freiburg reuses it for its student. */
async function prepare(scene: SimScenarioDriver) {
  const { world } = scene;
  const [uppsala, freiburg] = [scene.node('Uppsala'), scene.node('Freiburg')];
  const [teacher, student] = [await scene.user('teacher', uppsala), await scene.user('student', freiburg)];
  const history = getFirstHistoryId(teacher);
  const original = await scene.run(teacher, 'align', await scene.dataset(teacher, READS));
  await scene.result(teacher, original.output);
  await (await createSimApiClient(scene, teacher))('PUT', `/api/histories/${history}/publish`, undefined, {});
  const set = async (name: keyof NodeOptions, value: unknown) => {
    for (const node of world.nodes) {
      Object.assign(node.options, { [name]: value });
      await world.until(node.command('option', { name, value }));
    }
  };
  await set('reuse.enabled', true);
  await set('reuse.histories', [history]);
  await set('reuse.trustedInstitutions', ['Uppsala']);
  const submit = async (user = student, input?: string) =>
    scene.run(user, 'align', input ?? (await scene.dataset(user, READS)), { usesJobCache: true });
  const explain = async (user: SimUser, { job, output }: { job: string; output: string }) => {
    expect((await scene.result(user, output)).state).toBe('ok');
    const explained = await world.until((scene.homeOf(user) as NodeMachine).command('job-explain', { job }));
    return (explained as JobExplanation).reuse.join('\n');
  };
  const attempt = async (user = student, input?: string) => {
    await world.pass(5000);
    const submitted = await submit(user, input);
    const explanation = await explain(user, submitted);
    // Otherwise the next attempt would take this result.
    const send = await createSimApiClient(scene, user);
    await send('PUT', `/api/histories/${getFirstHistoryId(user)}/contents/${submitted.output}`, undefined, {
      deleted: true,
    });
    return explanation;
  };
  return { scene, world, uppsala, freiburg, teacher, student, history, original, set, submit, explain, attempt };
}

const inLesson = (play: (lesson: Awaited<ReturnType<typeof prepare>>) => Promise<void>) => () =>
  runSimScenario({
    nodes: 4,
    setups: { Uppsala: { tools }, Freiburg: { tools }, Lyon: { tools }, Delft: { tools, institution: 'Uppsala' } },
    hasWeb: true,
    play: async (scene) => play(await prepare(scene)),
  });

it(
  'applies each option without a restart',
  inLesson(async ({ set, attempt }) => {
    expect(await attempt()).toContain(REUSED);
    await set('reuse.trustedInstitutions', ['Lyon']);
    expect(await attempt()).toContain('reuse.trustedInstitutions');
    await set('reuse.histories', []);
    expect(await attempt()).toContain('reuse.histories');
    await set('reuse.excludedTools', ['align']);
    expect(await attempt()).toContain('reuse.excludedTools');
    await set('reuse.excludedTools', []);
    await set('reuse.enabled', false);
    expect(await attempt()).toContain('reuse.enabled');
  }),
);

it(
  'reuses a published result of a tool that looks random once its version is declared',
  inLesson(async ({ scene, world, teacher, student, set, explain }) => {
    const sample = async (user: SimUser) => {
      await world.pass(5000);
      return explain(
        user,
        await scene.run(user, 'subsample', await scene.dataset(user, READS), { usesJobCache: true }),
      );
    };
    await sample(teacher);
    expect(await sample(student)).toContain('[random]');
    await set('reuse.repeatableTools', ['subsample/1.0']);
    expect(await sample(student)).toContain(REUSED);
  }),
);

it(
  'reports a search that keeps failing, and then reuses the result',
  inLesson(async ({ world, freiburg, student, submit, explain }) => {
    freiburg.tasks.failsUntilReported.add(REUSE_TASK);
    await world.pass(5000);
    const job = await submit();
    await world.pass(600_000, () => freiburg.tasks.resumed.size > 0);
    expect([...freiburg.tasks.resumed]).toEqual([REUSE_TASK]);
    expect(await explain(student, job)).toContain(REUSED);
  }),
);

it(
  "searches a course's histories for its participants at any institution, while it runs",
  inLesson(async ({ world, uppsala, freiburg, student, history, set, attempt }) => {
    await set('reuse.histories', []);
    const course = { name: 'Phage', end: '2999-01-01', reuse_histories: [history] };
    const { join_url } = (await world.until(uppsala.command('course-create', course))) as { join_url: string };
    expect(await attempt()).not.toContain(REUSED);
    const { enrolments } = freiburg.services.domain;
    const found = await world.until(enrolments.open(join_url.slice(-48), student.account));
    await world.until(enrolments.join(found, student.account ?? ''));
    expect(await attempt()).toContain(REUSED);
    await world.until(uppsala.command('course-end', { course: 'Phage' }));
    await world.pass(15_000);
    expect(await attempt()).not.toContain(REUSED);
  }),
);

it(
  "warns of a course's history that is unknown, incomplete or unpublished",
  inLesson(async ({ scene, world, freiburg, teacher, history, original, set }) => {
    const send = await createSimApiClient(scene, teacher);
    await world.until(freiburg.command('course-create', { name: 'Phage', end: '2999-01-01' }));
    const getWarnings = async (listed = history) => {
      await world.pass(5000);
      const changed = freiburg.command('course-change', { course: 'Phage', reuse_histories: [listed] });
      return ((await world.until(changed)) as CheckedCourse).warnings?.join();
    };
    expect(await getWarnings()).toBeUndefined();
    expect(await getWarnings('0a1b2c3d4e5f6071')).toContain('does not exist');
    await send('PUT', `/api/histories/${history}/contents/${original.output}`, undefined, { deleted: true });
    expect(await getWarnings()).toContain('an input or output is deleted');
    await send('PUT', `/api/histories/${history}/unpublish`, undefined, {});
    await set('reuse.enabled', false);
    expect(await getWarnings()).toMatch(/not published for everyone.*reuse.enabled is off/);
  }),
);

it(
  "gives each published job's verdict before the lesson",
  inLesson(async ({ scene, world, freiburg, teacher, history, original, set }) => {
    const course = { name: 'Phage', end: '2999-01-01', reuse_histories: [history] };
    await world.until(freiburg.command('course-create', course));
    const getVerdicts = async () => {
      await world.pass(5000);
      const shown = (await world.until(freiburg.command('course-show', { course: 'Phage' }))) as CheckedCourse;
      return shown.reuse_verdicts?.map(({ job, reason }) => [job, reason && parseReuseReason(reason).code]);
    };
    expect(await getVerdicts()).toEqual([[original.job, null]]);
    await set('reuse.trustedInstitutions', []);
    expect(await getVerdicts()).toEqual([[original.job, 'untrusted']]);
    await set('reuse.excludedTools', ['align']);
    expect(await getVerdicts()).toEqual([[original.job, 'excluded']]);
    const send = await createSimApiClient(scene, teacher);
    await send('PUT', `/api/histories/${history}/contents/${original.output}`, undefined, { deleted: true });
    expect(await getVerdicts()).toEqual([[original.job, 'withheld']]);
  }),
);

it('lets doctor name a trusted institution that has no node', () => {
  const options = { 'reuse.enabled': true, 'reuse.trustedInstitutions': ['Lyon', 'Upsala'] };
  expect(assessReuse(options, ['Lyon', 'Upsala'])?.level).toBe('ok');
  expect(assessReuse(options, ['Lyon', 'Uppsala'])?.found).toContain('no current node: "Upsala".');
});

it(
  "finds an imported input's history after a move, without asking any node about the input",
  inLesson(async ({ scene, teacher, student, history, set, attempt }) => {
    await set('reuse.histories', []);
    const [copy] = await scene.importHistory(teacher, student);
    const lyon = scene.node('Lyon');
    await scene.rehome(student, lyon);
    const lookups = vi.spyOn(lyon.services.core.neighbours.now.otherHomes, 'ownerOf');
    expect(await attempt(student, copy)).toContain(REUSED);
    expect(lookups.mock.calls.filter(([id]) => id !== history)).toEqual([]);
  }),
);

it(
  "fetches a local-only user's result only from the user's institution",
  inLesson(async ({ scene, world, attempt }) => {
    const delft = scene.node('Delft');
    const local = await scene.user('local', delft);
    await world.until(delft.command('user-local-only', { login: 'local', localOnly: true }));
    const client = delft.services.core.neighbours.now;
    const [anywhere, inside] = [vi.spyOn(client, 'bringBlob'), vi.spyOn(client, 'bringBlobFromSiblings')];
    expect(await attempt(local)).toContain(REUSED);
    expect([anywhere.mock.calls.length, inside.mock.calls.length]).toEqual([0, 1]);
    await world.until(delft.command('user-local-only', { login: 'local', localOnly: false }));
  }),
);

it(
  'does not believe an untrusted home that names a trusted executor, an unchecked volunteer, or a revoked node',
  inLesson(async ({ scene, world, uppsala, teacher, original, set, attempt }) => {
    const lyon = scene.node('Lyon');
    await scene.rehome(teacher, lyon);
    expect(await attempt()).toContain(REUSED);
    const rewrite = (change: Partial<JobOutcome>) =>
      world.until(
        lyon.parts.log.append(teacher.account ?? '', (view) => {
          const outcome = view.get('job', original.job)?.outcome as JobOutcome;
          return [
            createDraftEntry('job.outcome', { ...outcome, ...change, id: original.job, attempt: outcome.attempt + 1 }),
          ];
        }),
      );
    await rewrite({});
    expect(await attempt()).toContain('was recorded at Lyon');
    await set('reuse.trustedInstitutions', ['Uppsala', 'Lyon']);
    expect(await attempt()).toContain(REUSED);
    await scene.revoke(uppsala);
    scene.lose(uppsala);
    expect(await attempt()).toContain('was revoked');
    await rewrite({ metrics: { volunteer_check: 'unchecked' } });
    expect(await attempt()).toContain('unchecked result of a volunteer');
  }),
);

it(
  'does not reuse the jobs of a published copy',
  inLesson(async ({ scene, freiburg, history, set, attempt }) => {
    const send = await createSimApiClient(scene, await scene.user('copier', freiburg));
    const { id } = (await send('POST', '/api/histories', undefined, { history_id: history })).body as { id: string };
    await send('PUT', `/api/histories/${id}/publish`, undefined, {});
    await set('reuse.histories', [id]);
    expect(await attempt()).toContain('was imported or copied');
  }),
);

it(
  'lets a job be cancelled while its files do not arrive, runs it after the deadline, and searches again after a crash',
  inLesson(async ({ scene, world, freiburg, student, submit, explain, original, teacher }) => {
    const { blobs, neighbours } = freiburg.services.core;
    const view = await world.until(scene.node('Uppsala').parts.log.view(teacher.account ?? ''));
    const output = view.get('job', original.job)?.outcome?.outputs.out_file1?.files[0]?.blob;
    vi.spyOn(blobs, 'verify').mockImplementation(async (blob) => blob !== output);
    vi.spyOn(neighbours.now, 'bringBlob').mockImplementation(() => new Promise(() => {}));
    const submitAndStall = async () => {
      const submitted = await submit();
      await scene.until(
        'the files are awaited',
        () => freiburg.parts.jobs.local(submitted.job)?.reason === 'fetching a published result',
      );
      return submitted;
    };
    const cancelled = await submitAndStall();
    await world.until(freiburg.parts.jobs.cancel(student.account ?? '', cancelled.job));
    expect((await scene.result(student, cancelled.output)).state).toBe('discarded');
    expect(await explain(student, await submitAndStall())).toContain('could not be fetched');
    await world.pass(30_000);
    const interrupted = await submitAndStall();
    await scene.restart(freiburg);
    expect(await explain(student, interrupted)).toContain(REUSED);
  }),
);

it(
  'rules out a match before it fetches the inputs of a job that could go to them',
  inLesson(async ({ scene, student, set, attempt }) => {
    await set('jobs.offload', true);
    const [same, other] = [await scene.dataset(student, READS), await scene.dataset(student, 'other reads\n')];
    const { blobs, neighbours } = scene.node('Freiburg').services.core;
    const absent = new Set([READS, 'other reads\n'].map(computeTextBlobId));
    const has = blobs.has.bind(blobs);
    vi.spyOn(blobs, 'has').mockImplementation((blob) => !absent.has(blob) && has(blob));
    const bring = neighbours.now.bringBlob.bind(neighbours.now);
    vi.spyOn(neighbours.now, 'bringBlob').mockImplementation(async (blob, ...rest) =>
      absent.delete(blob) ? undefined : bring(blob, ...rest),
    );
    expect(await attempt(student, other)).toContain('no reusable job of this tool with the same inputs');
    expect(await attempt(student, same)).toContain(REUSED);
  }),
);
