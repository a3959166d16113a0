/** Tests which usage rows are derived from account log entries. */
import { afterAll, describe, expect, it } from 'vitest';
import { prepareAnonymousDataCopy } from '../../../../../node/accounts/anonymous-data-copy.js';
import { buildHistoryImportJobDrafts } from '../../../../../node/data/model-store/import-job.js';
import { buildImportedJobs } from '../../../../../node/data/model-store/imported-jobs.js';
import { deriveDatasetUuid } from '../../../../../node/formats/uuid.js';
import {
  determineToolExit,
  type ToolExitEvidence,
  type ToolExitStatus,
} from '../../../../../node/jobs/handler/tool-exit.js';
import { applyToolFailureRules } from '../../../../../node/jobs/outputs/failure-detection.js';
import type { JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import { parseGaWorkflow } from '../../../../../node/workflows/ga.js';
import { deriveStepJobId, deriveSubInvocationId } from '../../../../../node/workflows/invocations/progress.js';
import { buildWorkflowVersionDrafts } from '../../../../../node/workflows/versions.js';
import type { DraftLogEntry } from '../../../../../protocol/account/entry.js';
import { classifyJobFailure } from '../../../../../protocol/ops/usage/rows.js';
import {
  ACCOUNT,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  openTestLog,
  readMissingBatches,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import {
  ALL_USAGE_ROWS_SQL,
  accountCreatedDraft,
  appendTestEntries,
  createUsageFixture,
  DAY,
  deriveJobOutputId,
  entityIdAtTime,
  finishedJobDrafts,
  jobOutcomeDraft,
  jobStartedDraft,
  jobSubmittedDrafts,
  NOW,
  purgedDraft,
} from '../../../../fixtures/protocol/ops/usage/fixture.js';

afterAll(removeTestLogs);

const [FIRST, SECOND, THIRD] = [entityIdAtTime(NOW, 1), entityIdAtTime(NOW, 2), entityIdAtTime(NOW, 3)];
const inputFrom = (job: string) => ({ inputs: { input: [{ kind: 'dataset', id: deriveJobOutputId(job) }] } });

describe('the usage records', () => {
  it("count core-hours for the owner's institution and the node that ran the job, and name no volunteer", async () => {
    const node = await openTestLog();
    const { usage, rows } = createUsageFixture(node);
    const ran = (number: number, executor: string, cores: number, more: object = {}) => {
      const id = entityIdAtTime(NOW, number);
      const outcome = { executor, startedAt: NOW, endedAt: NOW + 3_600_000, metrics: { galaxy_slots: cores, ...more } };
      return [...jobSubmittedDrafts(id), jobOutcomeDraft(id, 1, outcome)];
    };
    await appendTestEntries(node, ran(1, 'node-a', 1), ran(2, 'node-b', 2));
    expect(await rows('SELECT DISTINCT institution FROM jobs')).toEqual([[null]]);
    await appendTestEntries(
      node,
      accountCreatedDraft,
      ran(3, 'node-b', 4, { volunteer: 'secret', volunteer_check: 'unchecked' }),
      ran(4, 'node-a', 8, { volunteer: 'secret', volunteer_check: 'passed' }),
      ran(5, 'node-a', 16, { volunteer: 'secret', volunteer_check: 'failed' }),
    );
    // The columns are: given, received, run by volunteers, run for its own users.
    expect((await usage.run('pooling', null)).rows).toEqual([
      ['Uppsala', 0, 2 + 4, 8, 1 + 8 + 16],
      ['Freiburg', 2 + 4, 0, 4, 0],
    ]);
    expect(JSON.stringify(await rows(ALL_USAGE_ROWS_SQL))).not.toContain('secret');
  });

  it('track a job from queued to finished, and a dataset until it is purged', async () => {
    const node = await openTestLog();
    const { rows } = createUsageFixture(node);
    await appendTestEntries(
      node,
      accountCreatedDraft,
      finishedJobDrafts(FIRST, 7),
      jobSubmittedDrafts(SECOND, { ...inputFrom(FIRST), tool: 'sort' }),
    );
    expect(await rows("SELECT state, node, attempts FROM jobs WHERE tool = 'sort'")).toEqual([['queued', null, 0]]);
    const found = { job: SECOND, content: singleFileContent('found', 100), made: { epoch: 1, attempt: 2 } };
    await appendTestEntries(
      node,
      jobStartedDraft(SECOND),
      jobStartedDraft(SECOND, { attempt: 2, startedAt: NOW + 4000 }),
    );
    await appendTestEntries(
      node,
      datasetCreated(toHexEntityId(9), 3, found),
      jobOutcomeDraft(SECOND, 11, { attempt: 2, startedAt: NOW + 4000 }),
    );
    node.clock.ms += DAY;
    await appendTestEntries(node, purgedDraft('dataset', deriveJobOutputId(FIRST)));
    expect(await rows("SELECT * EXCLUDE (id, user_id) FROM jobs WHERE tool = 'sort'")).toEqual([
      [
        ...['2025-10-09', 'sort', '1', 'Uppsala', 'ok', null, 2],
        ...['2025-10-09 08:53:20', '2025-10-09 08:53:22', '2025-10-09 08:53:25'],
        ...[2, 1, 2, 512, 7, 111, false, false, null, 'Uppsala', false],
      ],
    ]);
    expect(await rows('SELECT day, event, datatype, bytes FROM storage ORDER BY ALL')).toEqual([
      ['2025-10-09', 'made', 'txt', 7],
      ['2025-10-09', 'made', 'txt', 11],
      ['2025-10-09', 'made', 'txt', 100],
      ['2025-10-10', 'purged', 'txt', 7],
    ]);
  });

  it('contain no user text or ids, and drop the pseudonym of a purged account', async () => {
    const node = await openTestLog();
    const { rows, usage } = createUsageFixture(node);
    const odd = { content: { ...singleFileContent('blob'), extension: 'My secret' } };
    await appendTestEntries(
      node,
      accountCreatedDraft,
      finishedJobDrafts(FIRST, 1, { tool: deriveDatasetUuid(toHexEntityId(5)), toolVersion: 'secret' }),
    );
    await appendTestEntries(
      node,
      jobSubmittedDrafts(SECOND),
      jobOutcomeDraft(SECOND, 0, { state: 'error', exitCode: 1, message: 'secret' }),
    );
    await appendTestEntries(node, datasetCreated(toHexEntityId(9), 3, odd));
    const all = String(await rows(ALL_USAGE_ROWS_SQL));
    expect(all).toContain('(user tool)');
    for (const text of ['secret', deriveDatasetUuid(toHexEntityId(5)), ACCOUNT, FIRST, HISTORY])
      expect(all).not.toContain(text);
    const users =
      'SELECT count(*), count(DISTINCT user_id) FROM (FROM jobs UNION ALL BY NAME FROM storage UNION ALL BY NAME FROM accounts)';
    await usage.merge();
    expect(await rows(users)).toEqual([[6, 1]]);
    await appendTestEntries(node, purgedDraft('account', ACCOUNT));
    expect(await rows(users)).toEqual([[7, 0]]);
  });

  it('tolerate extreme times and sizes, and malformed text', async () => {
    const node = await openTestLog();
    const { rows, usage } = createUsageFixture(node);
    const huge = Number.MAX_SAFE_INTEGER;
    await appendTestEntries(node, jobSubmittedDrafts(FIRST, { tool: 'a\ud800\u001b[2J', createdAt: huge }));
    await appendTestEntries(
      node,
      jobOutcomeDraft(FIRST, huge, { endedAt: huge, metrics: { galaxy_slots: 1e300, galaxy_memory_mb: 'x' } }),
    );
    await usage.refresh();
    await usage.merge();
    expect(await rows('SELECT day, tool, cores, memory_mb FROM jobs')).toEqual([
      ['2200-01-01', 'a\ufffd [2J', huge, null],
    ]);
  });

  it("do not depend on the arrival order of two homes' segments, and a node records only its own usage", async () => {
    const [a, b] = [await openTestLog(), await openTestLog({ node: 'node-b' })];
    const step = deriveStepJobId(toHexEntityId(7), 0, 0);
    await appendTestEntries(
      a,
      accountCreatedDraft,
      finishedJobDrafts(FIRST, 7),
      jobSubmittedDrafts(SECOND),
      jobStartedDraft(SECOND),
    );
    await copyAccountLog(a.log, b.log);
    // The first home continues while it is partitioned, and the second repeats the same work the next day.
    await appendTestEntries(
      a,
      jobOutcomeDraft(SECOND, 1),
      finishedJobDrafts(step, 3),
      purgedDraft('dataset', deriveJobOutputId(FIRST)),
    );
    b.leases.epoch = 2;
    b.clock.ms += DAY;
    const there = { epoch: 2, executor: 'node-b', attempt: 2 };
    await appendTestEntries(
      b,
      jobStartedDraft(SECOND, { executor: 'node-b', attempt: 2 }),
      jobOutcomeDraft(SECOND, 2, there),
      jobSubmittedDrafts(step, { createdAt: NOW + DAY }),
    );
    await appendTestEntries(
      b,
      purgedDraft('dataset', deriveJobOutputId(FIRST)),
      finishedJobDrafts(THIRD, 5, inputFrom(FIRST)).slice(0, 2),
      jobOutcomeDraft(THIRD, 5, there),
    );
    const seen: unknown[] = [];
    for (const order of [
      [a, b],
      [b, a],
    ] as const) {
      const repository = await openTestLog({ node: 'repository' });
      const { rows, usage } = createUsageFixture(repository);
      for (const from of order) {
        const runs = await readMissingBatches(from.log, repository.log, ACCOUNT);
        for (const run of runs.filter(({ key }) => key.writer === from.log.writer)) await repository.log.receive(run);
        await usage.refresh();
        if (from === order[0]) await usage.merge();
      }
      seen.push(await rows(ALL_USAGE_ROWS_SQL));
      await usage.merge();
      seen.push(await rows(ALL_USAGE_ROWS_SQL));
      expect(await rows('SELECT node, bytes_in, bytes_out FROM jobs ORDER BY bytes_out')).toEqual([
        ['Freiburg', 0, 2],
        ['Uppsala', 0, 3],
        ['Freiburg', 7, 5],
        ['Uppsala', 0, 7],
      ]);
    }
    expect(seen[0]).toHaveLength(4 + 5 + 1);
    for (const other of seen) expect(other).toEqual(seen[0]);

    await copyAccountLog(a.log, b.log);
    expect(await createUsageFixture(b, { self: 'node-b' }).rows('SELECT bytes_out FROM jobs ORDER BY ALL')).toEqual([
      [2],
      [5],
    ]);
    const partner = await openTestLog({ node: 'node-c' });
    await copyAccountLog(b.log, partner.log);
    expect(await createUsageFixture(partner, { self: 'node-c' }).rows(ALL_USAGE_ROWS_SQL)).toEqual([]);
  });

  it('link jobs to their workflow run, including mapped steps and subworkflows', async () => {
    const node = await openTestLog();
    const { rows, usage } = createUsageFixture(node);
    const tool = (id: number) => ({ id, type: 'tool', tool_id: 'cat', tool_state: '{}' });
    const ga = (steps: object[]) => ({ a_galaxy_workflow: 'true', name: 'secret', steps: { ...steps } });
    const inner = { id: 1, type: 'subworkflow', subworkflow: ga([tool(0), tool(1), tool(2)]) };
    const about = {
      workflow: toHexEntityId(1),
      version: toHexEntityId(2),
      history: HISTORY,
      inputs: {},
      createdAt: NOW,
    };
    const [run, within] = [THIRD, deriveSubInvocationId(THIRD, 1)];
    const jobs = [deriveStepJobId(run, 0, 0), deriveStepJobId(run, 0, 1), deriveStepJobId(within, 2, 0), FIRST];
    await appendTestEntries(node, ...jobs.map((job) => finishedJobDrafts(job, 1)));
    await appendTestEntries(
      node,
      { type: 'invocation.created', payload: { id: run, ...about } },
      { type: 'invocation.advanced', payload: { id: run, steps: { 0: { jobs: 2 } } } },
      { type: 'invocation.created', payload: { id: within, ...about, parent: { invocation: run, step: 1 } } },
    );
    await usage.refresh();
    await appendTestEntries(
      node,
      buildWorkflowVersionDrafts(
        { id: toHexEntityId(2), workflow: toHexEntityId(1), createdAt: NOW },
        parseGaWorkflow(ga([tool(0), inner])),
      ),
    );
    const sql = `SELECT in_workflow, r.steps, r.state, count(*) FROM jobs FULL JOIN workflow_runs r ON r.id = workflow_run_id
      GROUP BY ALL ORDER BY ALL`;
    expect(await rows(sql)).toEqual([
      [false, null, null, 1],
      [true, 2, 'scheduling', 3],
    ]);
  });

  it('exclude the jobs of an imported history, and count data copied from an anonymous user once', async () => {
    const node = await openTestLog();
    const { rows, usage } = createUsageFixture(node);
    await appendTestEntries(node, historyCreated(), finishedJobDrafts(FIRST, 1));
    node.clock.ms += DAY;
    const now = node.clock.ms;
    await node.log.append(toHexEntityId(0xa2), await prepareAnonymousDataCopy(node.log, ACCOUNT, toHexEntityId(0xa2)));
    const archived = { tool_id: 'secret', state: 'ok' } as Parameters<typeof buildImportedJobs>[0][number];
    const ids = { datasets: new Map(), collections: new Map() };
    const into = {
      history: HISTORY,
      now,
      node: 'node-a',
      nextId: () => entityIdAtTime(now, 1),
      ids,
      acceptsLongEntries: true,
      timeOf: () => now,
    };
    const [first, second] = buildImportedJobs([archived], into).drafts as [DraftLogEntry, DraftLogEntry];
    await appendTestEntries(node, first);
    await usage.refresh();
    await usage.merge();
    await appendTestEntries(node, second, buildHistoryImportJobDrafts(entityIdAtTime(now, 2), HISTORY, now, 'node-a'));
    expect(await rows('SELECT tool FROM jobs ORDER BY ALL')).toEqual([['__IMPORT_HISTORY__'], ['cat']]);
  });

  it("classify a failure from the job's error message", () => {
    const spec = { limits: { walltimeMs: 1000, logBytesMax: 10, outputBytesMax: 10 }, work: {} } as JobRunSpec;
    const stopped = (marks: object) => {
      const evidence = { marks, logBytes: { stdout: 0, stderr: 0 }, outputBytes: 0 } as ToolExitEvidence;
      return (determineToolExit(spec, evidence) as ToolExitStatus).stopped?.message;
    };
    const failureMessage = (exitCode: number | null, level: 'fatal' | 'fatal_oom') =>
      applyToolFailureRules({ exitCode, signal: 'SIGSEGV', stdout: '', stderr: '' }, [
        { when: 'exit-code', from: 1, to: 9, level, description: '' },
      ]).message;
    const kind = (message: string | undefined, more = {}) =>
      classifyJobFailure({ state: 'error', exitCode: 1, startedAt: 1, message, ...more }, 0);
    expect(['walltime', 'stdout', 'output', 'filled'].map((by) => kind(stopped({ stopped: by })))).toEqual([
      'time',
      'output',
      'output',
      'disk',
    ]);
    expect([stopped({ isOutOfMemory: true }), failureMessage(1, 'fatal_oom')].map((one) => kind(one))).toEqual([
      'memory',
      'memory',
    ]);
    expect([kind(failureMessage(1, 'fatal')), kind(failureMessage(null, 'fatal'))]).toEqual(['tool', 'signal']);
    expect(kind('', { unable: true })).toBe('unable');
    expect(kind('', { exitCode: null, startedAt: null })).toBe('not_started');
  });
});
