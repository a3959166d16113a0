import { expect, it } from 'vitest';
import { collectNameTags } from '../../../../../node/jobs/rules/name-tags.js';
import { planImplicitCollections, planSubmission } from '../../../../../node/jobs/submit/submission.js';
import { planToolRun } from '../../../../../node/jobs/submit/tool-run.js';
import { fakeContext, fakeDatasetId } from '../../../../fixtures/node/toolbox/fake-context.js';

it('propagates only name: tags, deduplicated and limited in number', () => {
  expect(collectNameTags([['name:a', 'group:b', 'plain'], undefined, ['name:c', 'name:a']])).toEqual([
    'name:a',
    'name:c',
  ]);
  expect(collectNameTags([Array.from({ length: 500 }, (_, number) => `name:${number}`)])).toHaveLength(100);
});

it('outputs inherit the name: tags of the inputs and of their collections', () => {
  const base = fakeContext([{ id: fakeDatasetId(1), hid: 1 }]);
  const dataset = base.dataset(fakeDatasetId(1))!;
  const tagged = { ...dataset, record: { ...dataset.record, tags: ['name:in', 'group:x'] } };
  const context = {
    ...base,
    dataset: () => tagged,
    collection: () => ({
      id: 'l',
      name: 'l',
      hid: 2,
      collectionType: 'list',
      elements: [],
      tags: ['name:list', 'plain'],
    }),
  };
  const output = { name: 'out', label: 'Out', extension: 'txt', hidden: false, fromWorkDir: undefined };
  const collection = {
    name: 'c',
    label: 'C',
    collectionType: 'list',
    hidden: false,
    extension: 'txt',
    genomeBuild: undefined,
    discover: [],
  };
  const toolbox = {
    expand: () => ({
      jobs: [{ state: {}, inputs: { in: [{ kind: 'dataset' as const, id: fakeDatasetId(1) }] } }],
      errors: {},
      mapOver: { collectionType: 'list', identifiers: [['a']], over: [{ path: 'in', id: 'l' }] },
    }),
    outputPlan: () => ({ outputs: [output], collections: [collection] }),
  };
  const plan = planToolRun(toolbox, { id: 't', version: '1' } as never, {}, context);
  if ('errors' in plan) throw new Error('refused');
  const [submission] = plan.submissions;
  expect(submission?.tags).toEqual(['name:list', 'name:in']);
  const identity = { job: fakeDatasetId(9), output: (name: string) => name };
  const { drafts } = planSubmission(submission!, identity, 3, 0);
  const created = drafts
    .filter(({ type }) => type.endsWith('.created'))
    .map(({ type, payload }) => [type, payload.tags]);
  expect(created).toEqual([
    ['dataset.created', ['name:list', 'name:in']],
    ['collection.created', ['name:list', 'name:in']],
  ]);
  const implicit = planImplicitCollections(plan.implicit, plan.submissions, [identity], 1, 0);
  expect(implicit.drafts[0]?.payload.tags).toEqual(['name:list', 'name:in']);
});
