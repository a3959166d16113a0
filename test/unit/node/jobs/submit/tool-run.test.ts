/** Tests the planning of a run that is mapped over collections: its jobs and their implicit output collections. */
import { describe, expect, it } from 'vitest';
import { planToolRun, planToolRunAsync } from '../../../../../node/jobs/submit/tool-run.js';
import type { ExpandedJobParameters, JobOutputPlan, Tool } from '../../../../../node/toolbox/tool.js';
import { fakeContext, fakeDatasetId } from '../../../../fixtures/node/toolbox/fake-context.js';

const tool = { id: 't', version: '1' } as Tool;
const context = fakeContext([]);
const output = (name: string, label: string) => ({
  name,
  label,
  extension: 'txt',
  hidden: false,
  fromWorkDir: undefined,
});
const list = (name: string, label: string) => ({
  ...output(name, label),
  collectionType: 'list',
  genomeBuild: undefined,
  discover: [],
});

/** Creates a toolbox that plans each job's outputs with `plan`, and records the jobs that it planned. */
function fakeToolbox(jobs: number, plan: (job: ExpandedJobParameters) => JobOutputPlan) {
  const plannedJobs: ExpandedJobParameters[] = [];
  const expanded = Array.from(
    { length: jobs },
    (_, index): ExpandedJobParameters => ({
      state: { number: index },
      inputs: { in: [{ kind: 'dataset', id: fakeDatasetId(index) }] },
    }),
  );
  const identifiers = expanded.map((_, index) => [`e${index}`]);
  return {
    plannedJobs,
    expand: () => ({
      jobs: expanded,
      errors: {},
      mapOver: { collectionType: 'list', identifiers, over: [{ path: 'in', id: 'c' }] },
    }),
    outputPlan(_: Tool, job: ExpandedJobParameters) {
      plannedJobs.push(job);
      return plan(job);
    },
  };
}

const hasCollectionInput = ({ inputs }: ExpandedJobParameters) => inputs.in?.[0]?.kind === 'collection';

describe('a tool that is mapped over a collection', () => {
  it('can be planned in batches that yield, with the same result', async () => {
    const buildToolbox = () => fakeToolbox(120, () => ({ outputs: [output('a', 'A')], collections: [] }));
    const toolbox = buildToolbox();
    const planning = planToolRunAsync(toolbox, tool, {}, context);
    // Planning must yield to the event loop before it has processed all the jobs.
    expect(toolbox.plannedJobs.length).toBeLessThan(60);
    expect(await planning).toEqual(planToolRun(buildToolbox(), tool, {}, context));
  });

  it('is planned once per job, and once for the labels of the implicit collections', () => {
    const toolbox = fakeToolbox(3, (job) => {
      const on = hasCollectionInput(job) ? 'collection' : `data ${String(job.state.number)}`;
      return {
        outputs: [output('a', `A on ${on}`), output('b', `B on ${on}`)],
        collections: [list('c', `C on ${on}`)],
      };
    });
    const planned = planToolRun(toolbox, tool, {}, context);
    expect('implicit' in planned && planned.implicit).toEqual([
      {
        output: 'a',
        label: 'A on collection',
        collectionType: 'list',
        hidden: false,
        identifiers: [['e0'], ['e1'], ['e2']],
      },
      {
        output: 'b',
        label: 'B on collection',
        collectionType: 'list',
        hidden: false,
        identifiers: [['e0'], ['e1'], ['e2']],
      },
      {
        output: 'c',
        label: 'C on collection',
        collectionType: 'list:list',
        hidden: false,
        identifiers: [['e0'], ['e1'], ['e2']],
      },
    ]);
    expect('submissions' in planned && planned.submissions.map(({ outputs }) => outputs[0]?.label)).toEqual([
      'A on data 0',
      'A on data 1',
      'A on data 2',
    ]);
    expect(toolbox.plannedJobs.length).toBe(4);
  });

  it('labels an output from a later job if only that job produces it', () => {
    const toolbox = fakeToolbox(2, (job) => ({
      outputs: [
        output('a', 'A'),
        ...(job.state.number === 1 ? [output('late', hasCollectionInput(job) ? 'Late on all' : 'Late')] : []),
      ],
      collections: [],
    }));
    const planned = planToolRun(toolbox, tool, {}, context);
    expect('implicit' in planned && planned.implicit.map(({ label, identifiers }) => [label, identifiers])).toEqual([
      ['A', [['e0'], ['e1']]],
      ['Late on all', [undefined, ['e1']]],
    ]);
  });
});
