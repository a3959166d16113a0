import { describe, expect, it } from 'vitest';
import { asLoadedTool } from '../../../../node/toolbox/loaded.js';
import { buildColumnSelectModel } from '../../../../node/toolbox/parameters/option-model.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import {
  createFixtureContext,
  hdaRef,
  hdcaRef,
  type TestInputDataset,
  withTool,
} from '../../../fixtures/node/toolbox/constructs/construct.js';
import { fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';

const table = (...types: string[]): TestInputDataset => ({ metadata: { columns: types.length, column_types: types } });
const EMPTY: TestInputDataset = { size: 0, metadata: { columns: 0 } };
const UNFINISHED: TestInputDataset = { pending: true };

const wrapper = (attributes: string) => ({
  command: 'x',
  inputs: `<param name="in" type="data"/><param name="c" type="data_column" data_ref="in" ${attributes}/>`,
});

describe('a required column that the request omits', () => {
  const choose = (attributes: string, dataset: TestInputDataset, isWorkflowStep = false) =>
    withTool(wrapper(attributes), async ({ expand }) => {
      const { jobs, errors } = expand({ in: hdaRef(1) }, { data: [dataset], context: { isWorkflowStep } });
      return errors.c ?? jobs[0]?.state.c;
    });

  it.each([
    ['several are wanted', 'multiple="true"', table('str', 'int'), false],
    ['the table is unfinished', '', UNFINISHED, false],
    ['no column is numerical', 'numerical="true"', table('str'), false],
    ['a workflow runs the tool', '', table('str', 'int'), true],
  ])('is rejected as in Galaxy if %s', async (_, attributes, dataset, isWorkflowStep) => {
    expect(await choose(attributes, dataset, isWorkflowStep)).toBe('“c” needs a value.');
  });

  it("is the wrapper's default, or any column of an empty table", async () => {
    expect(await choose('value="2"', UNFINISHED, true)).toBe('2');
    expect(await choose('accept_default="true"', UNFINISHED, true)).toBe('1');
    expect(await choose('', EMPTY)).toBe('1');
  });
});

describe('the form for a list of tables', () => {
  const buildModel = (attributes: string, ...data: TestInputDataset[]): Promise<JsonObject> =>
    withTool(wrapper(attributes), async ({ tool }) => {
      const elements = data.map((_, at): [string, string] => [`s${at}`, fakeDatasetId(at + 1)]);
      const context = createFixtureContext({ data, collections: { l: { name: 'l', hid: 9, type: 'list', elements } } });
      const source = { context, scope: { find: () => hdcaRef('l') } };
      return buildColumnSelectModel(asLoadedTool(tool).inputs[1]!, null, source);
    });
  const listOffered = async (...args: Parameters<typeof buildModel>) =>
    ((await buildModel(...args)).options as string[][]).map(([, value]) => value);

  it('offers the columns of the samples that have some', async () => {
    expect(await listOffered('', EMPTY, table('str', 'int', 'int'), UNFINISHED, table('str', 'int'))).toEqual([
      '1',
      '2',
    ]);
    expect(await listOffered('numerical="true"', table('str', 'str'), table('str', 'float'))).toEqual(['2']);
  });

  it('offers every column of a wide table', async () => {
    expect(await listOffered('', table(...Array(600).fill('int')))).toHaveLength(600);
  });

  it('lets the user type the column while no sample has finished', async () => {
    expect(await buildModel('', UNFINISHED)).toMatchObject({ is_workflow: true, value: null });
    expect(await buildModel('', UNFINISHED, table('str'))).not.toHaveProperty('is_workflow');
  });
});
