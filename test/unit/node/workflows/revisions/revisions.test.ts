import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { NewCollectionElement } from '../../../../../node/data/collections/new-collection.js';
import { getProducingJobIds } from '../../../../../node/data/collections/traversal.js';
import { buildBulkHistoryItemLogEntries } from '../../../../../node/data/datasets/bulk.js';
import { findCurrentAttempt, listEarlierAttempts } from '../../../../../node/data/provenance/attempts.js';
import { toSharedInvocation } from '../../../../../node/data/sharing/withheld.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { countPlannedJobs, getFirstImplicitCollectionId } from '../../../../../node/workflows/invocations/progress.js';
import { generateRevision } from '../../../../../node/workflows/revisions/revision.js';
import {
  describeSampleChanges,
  listLeftOutSamples,
  listSampleChanges,
} from '../../../../../node/workflows/revisions/sample-changes.js';
import type { DraftLogEntry } from '../../../../../protocol/account/entry.js';
import type { CollectionRecord, JobRecord } from '../../../../../protocol/account/records.js';
import { removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  nextId,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import {
  buildStepConnections,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';
import { createStudyToolbox, Study } from '../../../../fixtures/node/workflows/revisions/study.js';
import {
  CHAIN,
  listInput,
  marking,
  STUDY_DESIGNS,
  type StudyDesign,
} from '../../../../fixtures/node/workflows/revisions/workflows.js';

let toolbox: Toolbox;
let study: Study;
beforeAll(async () => {
  toolbox = await createStudyToolbox();
});
beforeEach(async () => {
  study = await Study.start(toolbox);
});
afterEach(async () => {
  await study.stop();
  await removeJobFixtures();
});
afterAll(removeCollectionTools);

const GOOD = { S1: 'one', S2: 'two' };
const ONE_BAD = { S1: 'one', S2: 'bad', S3: 'three' };
const PAIRS = STUDY_DESIGNS['pairs, with collection operations in between'] as StudyDesign;
const SIDE_BY_SIDE = STUDY_DESIGNS['two lists side by side'] as StudyDesign;

/** Its second step takes a value from each job of the first, and is planned only once they have all succeeded. */
const WAITING = buildTestWorkflow(
  listInput(),
  buildToolStep('double', { one: [0, 'output'] }),
  buildToolStep('double', { one: [1, 'out'], label: [1, 'out'] }, marking('out')),
);

const FILTERING = buildTestWorkflow(
  listInput(),
  buildToolStep('double', { one: [0, 'output'] }),
  buildToolStep('__FILTER_EMPTY_DATASETS__', { input: [1, 'out'] }),
  buildToolStep('gather', { parts: [2, 'output'] }, marking('out')),
);

async function runSettled(...given: Parameters<Study['run']>): Promise<string> {
  const id = await study.run(...given);
  await study.settle(id);
  return id;
}

const append = (drafts: DraftLogEntry[]) => study.fixture.log.append(ANNA_ACCOUNT_ID, () => drafts);
const listStates = (id: string) => study.listJobs(id).map(({ outcome }) => outcome?.state ?? 'waiting');
const findFailed = (id: string) => study.listJobs(id).find(({ outcome }) => outcome?.state === 'error') as JobRecord;
const listNotices = () => Array.from(study.view.list('notification'), ({ variant }) => variant).sort();
const listUndeleted = (tool: string) =>
  [...study.view.list('dataset')]
    .filter(({ name, deleted }) => name.startsWith(tool) && !deleted)
    .map(({ id }) => study.read(id))
    .sort();

describe('a repaired run', () => {
  it('has the replacement in place of each failed attempt, and finishes like one that never failed', async () => {
    const id = await runSettled(CHAIN, [['list', ONE_BAD]], { isTidy: true, isTold: true });
    const first = findFailed(id);
    const second = await study.repair(first.id, 'bad again');
    await study.fixture.ended(second);
    // The page of the first attempt is still open.
    const third = await study.repair(first.id, 'two');
    await study.settle(id);
    expect(listStates(id)).toEqual(Array(7).fill('ok'));
    const current = study.listJobs(id)[1] as JobRecord;
    expect([...listEarlierAttempts(study.view, current), current].map((job) => job.id)).toEqual([
      first.id,
      second,
      third,
    ]);
    const list = study.view.get(
      'collection',
      getFirstImplicitCollectionId(study.get(id).record, 1) ?? '',
    ) as CollectionRecord;
    expect([...getProducingJobIds(study.view, list)]).toContain(third);
    expect(list.deleted).toBe(true);
    expect(listNotices()).toEqual(['info']);
  });

  it('finishes once more if it had finished with the failure', async () => {
    const workflow = buildTestWorkflow(listInput(), buildToolStep('double', { one: [0, 'output'] }, marking('out')));
    const id = await runSettled(workflow, [['list', ONE_BAD]], { isTold: true });
    expect(listNotices()).toEqual(['warning']);
    await study.repair(findFailed(id).id, 'two');
    await study.settle(id);
    expect(listNotices()).toEqual(['info', 'warning']);
  });

  it('continues if it had failed for the jobs, once the last of them is replaced', async () => {
    const id = await runSettled(WAITING, [['list', { ...ONE_BAD, S4: 'bad too' }]]);
    for (const text of ['two', 'four']) {
      expect(study.get(id).record.ended?.state).toBe('failed');
      await study.repair(findFailed(id).id, text);
      await study.settle(id);
    }
    expect(study.results(id)).toEqual([
      '[S1=double:S1(double:S1(one)) S2=double:S2(double(two)) S3=double:S3(double:S3(three)) S4=double:S4(double(four))]',
    ]);
  });

  it('continues if it had failed for a job that names no run, as those of 0.6.0 do not', async () => {
    const { jobs } = study.fixture;
    const submit = jobs.submit.bind(jobs);
    jobs.submit = (account, all, ...rest) =>
      submit(
        account,
        all.map(({ invocation: _, ...one }) => one),
        ...rest,
      );
    const id = await runSettled(WAITING, [['list', { S1: 'bad' }]]);
    expect([findFailed(id).invocation, study.get(id).record.ended?.state]).toEqual([undefined, 'failed']);
    await study.repair(findFailed(id).id, 'one', id);
    await study.settle(id);
    expect(study.results(id)).toEqual(['[S1=double:S1(double(one))]']);
  });

  it('resumes the jobs that read the copies of a collection operation', async () => {
    const workflow = buildTestWorkflow(
      listInput('list:list'),
      buildToolStep('double', { one: [0, 'output'] }),
      buildToolStep('__FLATTEN__', { input: [1, 'out'] }),
      buildToolStep('gather', { parts: [2, 'output'] }, marking('out')),
    );
    study.executor.hold();
    const id = await study.run(workflow, [['list:list', { S1: { a: 'bad' } }]]);
    await study.engine.ended(id);
    study.executor.release();
    await study.settle(id);
    await study.repair(findFailed(id).id, 'one');
    await study.settle(id);
    expect(study.results(id)).toEqual(['gather([S1_a=double(one)])']);
  });

  describe('whose steps have finished with the failure', () => {
    const FILTER = buildToolStep('__FILTER_FAILED_DATASETS__', { input: [1, 'out'] });
    const PICK = buildWorkflowStep('pick_value', {
      state: { mode: 'first_non_null' },
      connections: buildStepConnections({ input_0: [1, 'out'] }),
    });
    const around = (step: typeof FILTER) =>
      buildTestWorkflow(
        ...CHAIN.steps.slice(0, 2),
        step,
        buildToolStep('double', { one: [2, 'output'] }),
        buildToolStep('gather', { parts: [3, 'out'] }, marking('out')),
      );
    const RESULT = 'gather([S1=double:S1(double:S1(one)) S2=double:S2(double(two))])';
    const repair = async (id: string) => {
      await study.fixture.ended(await study.repair(findFailed(id).id, 'two'));
      await study.fixture.until(() => study.get(id).record.revision);
      await study.settle(id);
    };

    it.each([
      ['filtered it out', FILTER],
      ['kept only the successes', buildToolStep('__KEEP_SUCCESS_DATASETS__', { input: [1, 'out'] })],
      ['picked it', PICK],
    ])('repeats a step that has %s, and no job of another sample', async (_, step) => {
      const id = await runSettled(around(step), [['list', { S1: 'one', S2: 'bad' }]]);
      await repair(id);
      expect(study.results(id)).toEqual([RESULT]);
      expect(new Set(listStates(id))).toEqual(new Set(['ok']));
      expect(study.executor.described.filter((text) => text.startsWith('double:S1'))).toHaveLength(2);
      expect(listSampleChanges(study.get(id).record)).toEqual([]);
    });

    it('repeats an operation that has copied it', async () => {
      const workflow = buildTestWorkflow(
        listInput('list:list'),
        buildToolStep('double', { one: [0, 'output'] }),
        buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'out'] }) }),
        buildToolStep('__FLATTEN__', { input: [2, 'output'] }, marking('output')),
      );
      const id = await study.run(workflow, [['list:list', { S1: { a: 'bad' } }]]);
      await study.fixture.until(() => findFailed(id));
      await study.engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
      await study.settle(id);
      await repair(id);
      expect(study.results(id)).toEqual(['[S1_a=double(two)]']);
    });

    it('does so after a crash that follows the repair', async () => {
      const id = await runSettled(around(FILTER), [['list', { S1: 'one', S2: 'bad' }]]);
      await study.stop();
      study.fixture.jobs.lock(true);
      await study.repair(findFailed(id).id, 'two');
      await study.fixture.crash();
      await study.open();
      await study.fixture.until(() => study.get(id).record.revision);
      await study.settle(id);
      expect(study.results(id)).toEqual([RESULT]);
    });
  });

  it('follows the job that has the outputs, if an earlier release or a second home node has replaced the job', async () => {
    const id = await runSettled(CHAIN, [['list', ONE_BAD]]);
    const failed = findFailed(id);
    const winner = await study.repair(failed.id, 'two');
    await study.settle(id);
    const { tool, toolVersion, history, params, inputs, outputs, createdAt } = failed;
    const payload = {
      id: nextId(),
      tool,
      toolVersion,
      history,
      params,
      inputs,
      outputs,
      createdAt,
      replaces: failed.id,
    };
    await append([
      { type: 'job.cancelled', payload: { id: payload.id } },
      { type: 'job.submitted', payload },
    ]);
    expect(study.listJobs(id)[1]?.id).toBe(winner);
    const { replacedBy: _, ...unlinked } = failed;
    expect(findCurrentAttempt(study.view, unlinked).id).toBe(winner);
  });

  it('keeps its repair when samples are added', async () => {
    const id = await runSettled(CHAIN, [['list', { S1: 'bad' }]]);
    await study.repair(findFailed(id).id, 'one');
    await study.change(id, 'add', [], { S2: 'two' });
    await study.settle(id);
    expect(study.results(id)[0]).toBe('[S1=double:S1(double(one)) S2=double:S2(double:S2(two))]');
    expect(countPlannedJobs(study.get(id).record)).toBe(5);
  });
});

describe('a change of samples', () => {
  it('unblocks a run, cancels its paused jobs, and leaves another failed sample as it is', async () => {
    const id = await runSettled(CHAIN, [['list', { ...ONE_BAD, S4: 'bad too' }]], { isTold: true });
    const original = study.get(id).record.inputs[0];
    await study.change(id, 'leave_out', ['S2']);
    await study.settle(id);
    expect(listStates(id)).toEqual(['ok', 'ok', 'error', 'ok', 'ok', 'waiting', 'waiting']);
    expect(study.view.openJobs()).toHaveLength(2);
    expect(study.executor.described).toHaveLength(6);
    await study.change(id, 'replace', [], { S4: 'four' });
    await study.settle(id);
    expect(study.executor.described.slice(6).map((text) => text.split('(')[0])).toEqual([
      'double:S4',
      'double:S4',
      'gather',
    ]);
    expect(listNotices()).toEqual(['info']);
    const list = study.view.get('collection', original?.kind === 'collection' ? original.id : '');
    expect([list?.elements.length, list?.visible, list?.tags]).toEqual([4, undefined, undefined]);
  });

  it('continues a run that had failed because of the sample', async () => {
    const id = await runSettled(WAITING, [['list', ONE_BAD]]);
    expect(study.get(id).record.ended?.state).toBe('failed');
    await study.change(id, 'leave_out', ['S2']);
    await study.settle(id);
    expect(study.results(id)).toEqual(['[S1=double:S1(double:S1(one)) S3=double:S3(double:S3(three))]']);
    expect(study.executor.described).toHaveLength(5);
  });

  it('restores the intermediates that the workflow has deleted, and deletes them again with the superseded ones', async () => {
    const id = await runSettled(FILTERING, [['list', GOOD]], { isTidy: true });
    expect(listUndeleted('double')).toEqual([]);
    await study.change(id, 'add', [], { S3: 'three' });
    await study.change(id, 'leave_out', ['S2']);
    await study.settle(id);
    expect(study.results(id)).toEqual(['gather([S1=double:S1(one) S3=double:S3(three)])']);
    expect(study.executor.described.filter((text) => text.startsWith('double'))).toHaveLength(3);
    expect(listUndeleted('double')).toEqual([]);
  });

  it('repeats no step of an earlier sample whose intermediates are purged', async () => {
    const workflow = buildTestWorkflow(
      listInput('list:list'),
      buildToolStep('double', { one: [0, 'output'] }),
      buildToolStep('__FLATTEN__', { input: [1, 'out'] }),
      buildToolStep('double', { one: [2, 'output'] }, marking('out')),
      buildToolStep('gather', { parts: [3, 'out'] }, marking('out')),
    );
    const id = await runSettled(workflow, [['list:list', { S1: { a: 'one' } }]], { keepsOnlyMarked: true });
    const intermediates = [...study.view.list('dataset')].filter(({ intermediateOf }) => intermediateOf === id);
    expect(intermediates).toHaveLength(2);
    await append(intermediates.map((one) => ({ type: 'dataset.purged', payload: { id: one.id } })));
    await study.change(id, 'add', [], { S2: { a: 'two' } });
    await study.settle(id);
    expect(listStates(id)).toEqual(Array(6).fill('ok'));
    expect(study.executor.described.slice(3).map((text) => text.split('(')[0])).toEqual([
      'double:a',
      'double:S2_a',
      'gather',
    ]);
  });

  it('asks again at a pause that the new samples reach, and repeats no step that does not depend on them', async () => {
    const workflow = buildTestWorkflow(
      listInput(),
      listInput(),
      buildToolStep('gather', { parts: [1, 'output'] }),
      buildWorkflowStep('pause', { connections: buildStepConnections({ input: [0, 'output'] }) }),
      buildToolStep('both', { left: [3, 'output'], right: [2, 'out'] }, marking('out')),
    );
    const id = await study.run(workflow, [
      ['list', GOOD],
      ['list', { genome: 'acgt' }],
    ]);
    await study.engine.invocations.review(ANNA_ACCOUNT_ID, id, 3, true);
    await study.settle(id);
    await study.change(id, 'add', [], { S3: 'three' });
    expect(study.get(id).record.reviews).toEqual({});
    await study.engine.invocations.review(ANNA_ACCOUNT_ID, id, 3, true);
    await study.settle(id);
    expect(study.executor.described.slice(3)).toEqual(['both(three gather([genome=acgt]))']);
  });

  it('keeps lists that are matched by position in step, also before the revised steps have jobs', async () => {
    const side = (mate: string) => Object.fromEntries(['A', 'B', 'C'].map((name) => [`${name}_${mate}`, name + mate]));
    const id = await runSettled(SIDE_BY_SIDE.workflow, [
      ['list', side('1')],
      ['list', side('2')],
    ]);
    await study.stop();
    await study.change(id, 'leave_out', ['A_1']);
    await study.change(id, 'replace', [], {}, { C_1: 'new' });
    await expect(study.change(id, 'add', [], { D_1: 'D1' })).rejects.toThrow('need the same new samples');
    const toUnordered = async (data: Record<string, string>) =>
      (await study.toElements(data)).map((element) => ({ element, isUnordered: true }));
    const files = new Map([
      [0, await toUnordered({ 10: 'a', 9: 'b' })],
      [1, await toUnordered({ '10_2': 'c', '9_2': 'd' })],
    ]);
    await expect(study.request(id, { action: 'add', names: [], files })).rejects.toThrow('given as collections');
    await study.change(id, 'add', [], { D_1: 'D1' }, { D_2: 'D2' });
    await study.fixture.crash();
    await study.open();
    await study.settle(id);
    expect(study.results(id)[0]).toBe('[B_1=both(B1 B2) C_1=both(C1 new) D_1=both(D1 D2)]');
  });

  it.each([
    ['is planned later', buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'output'] }) })],
    ['follows a collection operation', buildToolStep('__FILTER_FAILED_DATASETS__', { input: [1, 'output'] })],
  ])('does not shift one list against another if the step that matches them %s', async (_, between) => {
    const both = buildToolStep('both', { left: [0, 'output'], right: [2, 'output'] }, marking('out'));
    const id = await study.run(buildTestWorkflow(listInput(), listInput(), between, both), [
      ['list', { A_1: 'A1', B_1: 'B1', C_1: 'C1' }],
      ['list', { A_2: 'A2', B_2: 'B2', C_2: 'C2' }],
    ]);
    if (between.type === 'tool') await study.settle(id);
    const mixed = (one: string, other: string) => new RegExp(`match "${one}" .* with "${other}"`);
    await expect(study.change(id, 'leave_out', ['A_1', 'B_2'])).rejects.toThrow(mixed('B_1', 'A_2'));
    await study.change(id, 'leave_out', ['A_1']);
    await expect(study.change(id, 'leave_out', ['B_2'])).rejects.toThrow(mixed('B_1', 'A_2'));
    await expect(study.change(id, 'add', [], { D_1: 'D1' })).rejects.toThrow(mixed('B_1', 'A_2'));
    await study.change(id, 'leave_out', ['A_2']);
    await expect(study.change(id, 'add', [], { D: 'D1', E: 'E1' }, { E: 'E2', D: 'D2' })).rejects.toThrow(
      mixed('D', 'E'),
    );
    await study.change(id, 'add', [], { D_1: 'D1' }, { D_2: 'D2' });
    if (between.type === 'pause') await study.engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
    await study.settle(id);
    expect(study.results(id)).toEqual(['[B_1=both(B1 B2) C_1=both(C1 C2) D_1=both(D1 D2)]']);
  });

  describe('after an edit of the metadata of its files', () => {
    const edit = (id: string) => append([{ type: 'dataset.updated', payload: { id, metadata: { chromCol: 2 } } }]);
    const findFile = (text: string) =>
      [...study.view.list('dataset')].find((one) => !one.job && !one.copiedFrom && study.read(one.id) === text)?.id ??
      '';
    const replace = (id: string, element: NewCollectionElement) =>
      study.request(id, { action: 'replace', names: [], files: new Map([[0, [{ element }]]]) });
    /** Returns the jobs that a change has run. */
    const listRun = async (id: string, change: () => Promise<void>) => {
      const before = study.executor.described.length;
      await change();
      await study.settle(id);
      return study.executor.described.slice(before).map((text) => text.split('(')[0]);
    };
    const REDONE = ['double:S1', 'double:S1', 'gather'];

    it('runs a sample again, and only once, if the user gives it the same dataset, a copy, or takes it back', async () => {
      const id = await runSettled(CHAIN, [['list', GOOD]]);
      const [dataset, other] = [findFile('one'), findFile('two')];
      await expect(replace(id, { identifier: 'S1', dataset })).rejects.toThrow('already has these files');
      await Promise.all([edit(dataset), edit(other)]);
      expect(await listRun(id, () => replace(id, { identifier: 'S1', dataset }))).toEqual(REDONE);
      const copy = await study.addDataset('one', { copiedFrom: dataset });
      await edit(copy);
      expect(await listRun(id, () => replace(id, { identifier: 'S1', dataset: copy }))).toEqual(REDONE);
      await study.change(id, 'leave_out', ['S1']);
      await study.settle(id);
      expect(await listRun(id, () => study.change(id, 'replace', ['S1']))).toEqual([]);
      await study.change(id, 'leave_out', ['S1']);
      await study.settle(id);
      await edit(copy);
      expect(await listRun(id, () => study.change(id, 'replace', ['S1']))).toEqual(REDONE);
    });

    it('runs the steps again that read the file from a collection operation', async () => {
      const workflow = buildTestWorkflow(
        listInput('list:paired'),
        buildToolStep('__UNZIP_COLLECTION__', { input: [0, 'output'] }),
        buildToolStep('__FLATTEN__', { input: [0, 'output'] }),
        buildToolStep('double', { one: [2, 'output'] }),
        // The pause lets the operation finish, so that its output is compared by its content.
        buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'reverse'] }) }),
        buildToolStep('double', { one: [4, 'output'] }),
      );
      const id = await study.run(workflow, [['list:paired', { S1: { forward: 'a', reverse: 'b' } }]]);
      const resume = async () => {
        await study.fixture.until(() => study.listJobs(id).filter(({ outcome }) => outcome).length === 4 || undefined);
        await study.engine.invocations.review(ANNA_ACCOUNT_ID, id, 4, true);
      };
      await listRun(id, resume);
      const dataset = findFile('b');
      await edit(dataset);
      const element = { identifier: 'S1', elements: [{ identifier: 'reverse', dataset }] };
      expect(await listRun(id, () => replace(id, element).then(resume))).toEqual(['double:S1_reverse', 'double:S1']);
    });
  });

  it('replaces one side of a pair, and the purge of a superseded collection spares the current results', async () => {
    const id = await runSettled(PAIRS.workflow, [
      ['list:paired', { S1: { forward: 'a', reverse: 'b' }, S2: { forward: 'c', reverse: 'd' } }],
    ]);
    const [former = ''] = study.listOutputs(id);
    await study.change(id, 'replace', [], { S2: { reverse: 'e' } });
    await study.settle(id);
    expect(study.executor.described).toContain('swap:S2([forward=c reverse=e])');
    expect(study.view.get('collection', former)).toMatchObject({ visible: false, tags: ['superseded'] });
    const item = { kind: 'collection', id: former } as const;
    const drafts = buildBulkHistoryItemLogEntries(study.view, JOB_HISTORY_ID, item, { operation: 'purge' }, new Map());
    const purged = (drafts as DraftLogEntry[]).filter(({ type }) => type === 'dataset.purged');
    expect(purged.map(({ payload }) => study.read(String(payload.id)).slice(0, 7))).toEqual(['swap:S2', 'swap:S2']);
    const current = study.view.get('collection', study.listOutputs(id)[0] ?? '');
    expect(current?.elements.map((one) => study.view.get('collection', one.id)?.parent)).toEqual([
      current?.id,
      current?.id,
    ]);
  });

  it('is shown to the readers of the present lists, even if a superseded one is deleted', async () => {
    const id = await runSettled(CHAIN, [['list', GOOD]]);
    await study.change(id, 'leave_out', ['S2']);
    await study.change(id, 'add', [], { S3: 'three' });
    await study.settle(id);
    const { record } = study.get(id);
    const [present] = Object.values(record.inputs).flatMap((input) => (input.kind === 'value' ? [] : input.id));
    const listShown = (mayRead: (id: string) => boolean) =>
      listLeftOutSamples(toSharedInvocation(record, (_, one) => mayRead(one))).map(({ name }) => name);
    expect(listShown((one) => one === present)).toEqual(['S2']);
    expect(listShown((one) => one !== present)).toEqual([]);
  });

  it('gives a sample sheet the rows of its samples', async () => {
    const sheet = { columns: [{ name: 'dose', type: 'int', optional: false }], rows: { S1: [1], S2: [2] } };
    const id = await runSettled(CHAIN, [['sample_sheet', GOOD, { sheet }]]);
    await expect(study.change(id, 'add', [], { S3: 'three' })).rejects.toThrow('there is no row for "S3"');
    const element = { identifier: 'S3', dataset: await study.addDataset('three') };
    await study.request(id, { action: 'add', names: [], files: new Map([[0, [{ element, row: [3] }]]]) });
    await study.change(id, 'leave_out', ['S1']);
    await study.settle(id);
    expect(study.view.get('collection', study.listOutputs(id)[0] ?? '')?.sheet?.rows).toEqual({ S2: [2], S3: [3] });
  });

  it('is refused with its cause, and then changes nothing', async () => {
    const id = await runSettled(CHAIN, [['list', GOOD]]);
    const add = async (fields: Record<string, string | boolean>) => {
      const element = { identifier: 'S3', dataset: await study.addDataset('three', fields) };
      return study.request(id, { action: 'add', names: [], files: new Map([[0, [{ element }]]]) });
    };
    await expect(study.change(id, 'add', [], { S2: 'again' })).rejects.toThrow('already has a sample "S2"');
    await expect(study.change(id, 'add', [], { S3: { forward: 'a', reverse: 'b' } })).rejects.toThrow(
      'must be a dataset',
    );
    await expect(study.change(id, 'replace', [], { S9: 'nine' })).rejects.toThrow('has no sample "S9"');
    await expect(study.change(id, 'leave_out', ['S1', 'S9'])).rejects.toThrow('has no sample "S9"');
    await expect(study.change(id, 'leave_out', ['S1', 'S2'])).rejects.toThrow('every sample');
    await expect(add({ extension: 'bam' })).rejects.toThrow('its datatype is bam, and this input has txt');
    await expect(add({ deleted: true })).rejects.toThrow('it is deleted');
    await study.engine.invocations.cancel(ANNA_ACCOUNT_ID, id);
    await expect(study.change(id, 'leave_out', ['S1'])).rejects.toThrow('it was cancelled');
    expect(study.get(id).record.revision).toBeUndefined();
  });

  it('takes a sample back with a file that it could not be given, and records that as such', async () => {
    const id = await runSettled(CHAIN, [['list', GOOD]]);
    const element = { identifier: 'S3', dataset: await study.addDataset('three', { extension: 'bam' }) };
    const request = { action: 'add' as const, names: [], files: new Map([[0, [{ element }]]]), by: 'anna' };
    await study.engine.invocations.changeSamples(ANNA_ACCOUNT_ID, id, request, () => true);
    await study.change(id, 'leave_out', ['S2', 'S3']);
    await study.change(id, 'replace', ['S3']);
    await study.change(id, 'replace', [], { S2: 'other' });
    await study.settle(id);
    expect(describeSampleChanges(study.get(id).record).slice(2)).toEqual([
      expect.stringContaining('took back the sample "S3"'),
      expect.stringContaining('replaced the files of the sample "S2"'),
    ]);
  });

  it('takes a composed and a decomposed letter for the same', async () => {
    const [composed, decomposed] = ['M\u00fcller', 'Mu\u0308ller'];
    const id = await runSettled(CHAIN, [['list', { ...GOOD, [decomposed]: 'three' }]]);
    await expect(study.change(id, 'add', [], { [composed]: 'again' })).rejects.toThrow('already has');
    await expect(study.change(id, 'add', [], { '\u00e9': 'a', 'e\u0301': 'b' })).rejects.toThrow('already has');
    await study.change(id, 'leave_out', [composed]);
    await study.change(id, 'replace', [], { [composed]: 'other' });
    await study.settle(id);
    expect(listSampleChanges(study.get(id).record).flatMap(({ samples }) => samples)).toEqual([decomposed, decomposed]);
  });

  it('is completed after a crash between two batches of a step', async () => {
    const id = await runSettled(
      buildTestWorkflow(...CHAIN.steps.slice(0, 1), buildToolStep('double', { one: [0, 'output'] }, marking('out'))),
      [['list', GOOD]],
    );
    const names = Array.from({ length: 60 }, (_, at) => `N${at}`);
    const { jobs } = study.fixture;
    const submit = jobs.submit.bind(jobs);
    const { promise: isPartlyWritten, resolve } = Promise.withResolvers<void>();
    jobs.submit = async (account, submissions, implicit, options) => {
      jobs.lock(true);
      await submit(account, submissions.slice(0, 50), implicit, options);
      resolve();
      throw Object.assign(new Error('crashed'), { stopped: study.stop() });
    };
    await study.change(id, 'add', [], Object.fromEntries(names.map((name) => [name, name])));
    await isPartlyWritten;
    await study.stop();
    expect(study.listOutputs(id)).toEqual(['']);
    await study.fixture.crash();
    await study.open();
    await study.settle(id);
    const added = names.map((name) => `${name}=double:${name}(${name})`).join(' ');
    expect(study.results(id)).toEqual([`[S1=double:S1(one) S2=double:S2(two) ${added}]`]);
    expect([...study.view.list('job')]).toHaveLength(62);
  });

  it('is not lost beside a concurrent one, nor beside that of another home node', async () => {
    const id = await runSettled(CHAIN, [['list', { ...GOOD, S3: 'three' }]]);
    const element = { identifier: 'S5', dataset: await study.addDataset('five') };
    const request = { action: 'add' as const, names: [], files: new Map([[0, [{ element }]]]), by: 'anna' };
    const elsewhere = [...generateRevision(study.get(id), request, { id: nextId(), now: 5, accepts: () => true })];
    await Promise.all([study.change(id, 'leave_out', ['S1']), study.change(id, 'leave_out', ['S3'])]);
    await study.settle(id);
    await append(elsewhere.filter((draft) => draft !== undefined));
    await study.fixture.until(() => study.get(id).record.revision?.number === 3 || undefined);
    await study.settle(id);
    expect(study.results(id)[0]).toBe('[S2=double:S2(double:S2(two)) S5=double:S5(double:S5(five))]');
    expect(listLeftOutSamples(study.get(id).record).map(({ name }) => name)).toEqual(['S1', 'S3']);
    expect(study.view.get('collection', study.listOutputs(id)[0] ?? '')?.visible).not.toBe(false);
  });

  it('leaves no job behind if the run is cancelled before the steps are planned again', async () => {
    const id = await runSettled(CHAIN, [['list', ONE_BAD]]);
    await study.stop();
    await study.change(id, 'add', [], { S4: 'four' });
    await study.engine.invocations.cancel(ANNA_ACCOUNT_ID, id);
    await study.fixture.close();
    await study.open();
    await study.fixture.until(() => study.view.openJobs().length === 0 || undefined);
    expect(study.get(id).record.ended?.state).toBe('cancelled');
  });
});
