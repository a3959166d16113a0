import { expect, it } from 'vitest';
import { buildImportedJobs } from '../../../../../node/data/model-store/imported-jobs.js';
import { UNAVAILABLE_INPUT_REF } from '../../../../../node/data/provenance/job-references.js';
import { isLongEntry, validateDraftEntry } from '../../../../../protocol/log/draft-check.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../../../../../protocol/wire/limits.js';

const [HISTORY, READS, TABLE] = ['00000000000000b1', '00000000000000d1', '00000000000000d2'];

function importJob(change: object, acceptsLongEntries = true) {
  let last = 0xa0;
  const ids = new Map([
    ['old reads', READS],
    ['old table', TABLE],
  ]);
  const nextId = () => (last++).toString(16).padStart(16, '0');
  const into = {
    history: HISTORY,
    now: 5,
    node: 'here',
    nextId,
    acceptsLongEntries,
    ids: { datasets: ids, collections: new Map() },
    timeOf: () => 3,
  };
  return buildImportedJobs([{ tool_id: 'cut', tool_version: '1', state: 'ok', ...change }], into);
}

it('an imported job refers to datasets by their new ids, and omits those that were not imported', () => {
  const { drafts, makers } = importJob({
    params: {
      input: JSON.stringify({ src: 'hda', id: 'old reads' }),
      other: JSON.stringify([{ src: 'hda', id: 'gone' }]),
      columns: '"c1"',
    },
    input_dataset_mapping: { input: ['old reads'], other: ['gone'] },
    output_dataset_mapping: { out: ['old table'] },
  });
  expect(drafts[0]?.payload).toMatchObject({
    params: { input: { src: 'hda', id: READS }, other: [UNAVAILABLE_INPUT_REF], columns: 'c1' },
    inputs: { input: [{ kind: 'dataset', id: READS }], other: [] },
    outputs: { out: TABLE },
  });
  expect(makers.get(TABLE ?? '')).toEqual({ job: drafts[0]?.payload.id, output: 'out' });
});

it('an unfinished job is not restarted after import', () => {
  const { drafts } = importJob({ state: 'running' });
  expect(drafts.map(({ type }) => type)).toEqual(['job.submitted', 'job.outcome']);
  expect(drafts[1]?.payload).toMatchObject({ state: 'error', message: expect.stringContaining('had not finished') });
});

it('an imported job fits in log entries, however large it is in the archive', () => {
  const long = 'x'.repeat(60_000);
  const many = Object.fromEntries(Array.from({ length: 1000 }, (_, n) => [`${n}${'y'.repeat(200)}`, ['old reads']]));
  const { drafts } = importJob({
    ...{ params: { long }, command_line: long, stdout: long, stderr: long },
    ...{ input_dataset_mapping: many, output_dataset_mapping: { out: ['old table'] } },
  });
  for (const draft of drafts) validateDraftEntry(draft);
  expect(JSON.stringify(drafts[1]?.payload).length).toBeLessThan(ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX);
  expect(drafts[0]?.payload).toMatchObject({ outputs: { out: TABLE }, params: { long } });
  expect(Object.keys(drafts[0]?.payload.inputs ?? {})).toHaveLength(1000);
});

it('an imported job names the parameters that even a long entry cannot hold', () => {
  const { drafts } = importJob({ params: { long: 'x'.repeat(2 ** 25) } });
  for (const draft of drafts) validateDraftEntry(draft);
  expect(drafts[1]?.payload.message).toBe('Too large to import in full: parameters.');
});

it('a large job is imported without its parameters while the release gate is shut, and says so', () => {
  const { drafts } = importJob({ params: { long: 'x'.repeat(100_000) } }, false);
  expect(drafts.map(validateDraftEntry).map(isLongEntry)).toEqual([false, false]);
  expect(drafts[1]?.payload.message).toBe('Too large to import in full: parameters.');
});
