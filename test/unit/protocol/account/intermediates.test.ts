/** How the account log treats intermediates: when they become ordinary data, and how their files are indexed. */
import { afterEach, expect, it } from 'vitest';
import { getHint, SuspectMarks } from '../../../../node/jobs/volunteers/suspects/marks.js';
import type { DraftLogEntry, JsonObject } from '../../../../protocol/account/entry.js';
import { isIntermediate } from '../../../../protocol/account/intermediates.js';
import {
  ACCOUNT,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

const BLOB = `bafkr4i${'a'.repeat(52)}`;
const [RUN, JOB, OUTPUT, LIST, NEW, OTHER] = [
  toHexEntityId(1),
  toHexEntityId(2),
  toHexEntityId(3),
  toHexEntityId(4),
  toHexEntityId(5),
  toHexEntityId(6),
];
const content = singleFileContent(BLOB);
const entry = (type: string, payload: JsonObject): DraftLogEntry => ({ type, payload });
const withFields = ({ type, payload }: DraftLogEntry, more: JsonObject) => entry(type, { ...payload, ...more });
const OWN = { intermediates: { run: RUN, except: [] } };
const run = (id: string, more: JsonObject) =>
  entry('invocation.created', { id, createdAt: 1, workflow: id, version: id, history: HISTORY, inputs: {}, ...more });
const list = (id: string, more: JsonObject = {}) =>
  entry('collection.created', {
    ...{ id, history: HISTORY, hid: 9, name: 'list', collectionType: 'list', createdAt: 1, ...more },
    elements: [{ identifier: 'a', kind: 'dataset', id: OUTPUT }],
  });
const reader = (kind: string, id: string, more: JsonObject = {}) =>
  withFields(jobSubmitted(NEW, OTHER), { inputs: { one: [{ kind, id }] }, ...more });
const exported = entry('export.requested', {
  ...{ id: NEW, createdAt: 1, of: 'invocation', item: RUN, uri: 'gxfiles://lab/run', format: 'tar', origin: 'here' },
  ...{ includeFiles: true, includeDeleted: false, includeHidden: true },
});

async function openRun(outcome: JsonObject = {}) {
  const opened = await openTestLog();
  await opened.log.append(ACCOUNT, () => [
    historyCreated(),
    run(RUN, { keepsOnlyMarked: true }),
    withFields(jobSubmitted(JOB, OUTPUT), OWN),
    datasetCreated(OUTPUT, 1, { job: JOB, output: 'out', intermediateOf: RUN }),
    list(LIST, { implicit: true }),
  ]);
  await opened.log.append(ACCOUNT, () => [withFields(jobEnded(JOB, { outputs: { out: content } }), outcome)]);
  return opened;
}

it.for<[string, boolean, DraftLogEntry[]]>([
  ['a copy', true, [datasetCreated(NEW, 2, { copiedFrom: OUTPUT, content })]],
  ["the user's collection", true, [list(NEW)]],
  ['another job', true, [reader('dataset', OUTPUT)]],
  ['another job on its collection', true, [reader('collection', LIST)]],
  ['another run', true, [run(NEW, { inputs: { 0: { kind: 'collection', id: LIST } } })]],
  ['a grant', true, [entry('dataset.updated', { id: OUTPUT, access: [OTHER], grants: true })]],
  ['a share', true, [entry('history.shared', { id: HISTORY, with: { [OTHER]: OTHER } })]],
  ['a publication', true, [entry('history.updated', { id: HISTORY, published: true })]],
  ['an export', false, [exported]],
  ['the end of a share', false, [entry('history.shared', { id: HISTORY, with: { [OTHER]: null } })]],
  ['a job of its run', false, [reader('collection', LIST, OWN)]],
  ['a copy of its run', false, [datasetCreated(NEW, 2, { copiedFrom: OUTPUT, content, intermediateOf: RUN })]],
  ['a collection of its run', false, [list(NEW, { implicit: true })]],
  [
    'a conversion',
    false,
    [reader('dataset', OUTPUT), datasetCreated(OTHER, 2, { job: NEW, output: 'out', derivedFrom: OUTPUT })],
  ],
])('after %s, an intermediate is ordinary data: %s', async ([, isOrdinary, drafts]) => {
  const { log } = await openRun();
  const { view } = await log.append(ACCOUNT, () => drafts);
  expect(isIntermediate(view.get('dataset', OUTPUT))).toBe(!isOrdinary);
  expect((await log.needs.of(BLOB)).neededBy.has(ACCOUNT)).toBe(isOrdinary);
  expect(await log.needs.withoutIntermediates([{ blob: BLOB }])).toHaveLength(isOrdinary ? 1 : 0);
});

it('keeps the output of a job that may have downloaded it', async () => {
  const { log } = await openRun({ digests: { tool: 'a', inputs: 'b', obstacle: 'network' } });
  expect((await log.needs.of(BLOB)).neededBy).toEqual(new Set([ACCOUNT]));
});

it('finds an intermediate by the mark of a suspect result', async () => {
  const marks = new SuspectMarks(await openRun());
  expect(await Array.fromAsync(marks.findCandidates(getHint(BLOB)))).toEqual([{ account: ACCOUNT, id: OUTPUT }]);
});

it('records the end of an ordinary reference, also at a holder that gets its start and end together', async () => {
  const { log } = await openRun();
  await log.append(ACCOUNT, () => [datasetCreated(NEW, 2, { content })]);
  await log.append(ACCOUNT, () => [NEW, OUTPUT].map((id) => entry('dataset.purged', { id })));
  const holder = await openTestLog();
  await copyAccountLog(log, holder.log);
  const ended = { of: new Set(), purgedAt: expect.any(Number), ordinaryEndedAt: expect.any(Number) };
  expect((await holder.log.needs.of(BLOB)).intermediates).toEqual(ended);
});
