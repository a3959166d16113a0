/** A run over collections: its jobs, and the collections that they make together. */
import { describe, expect, it } from 'vitest';
import { planToolRun, planToolRunAsync } from '../../../../../node/jobs/submit/tool-run.js';
import type { ExpandedJob, OutputPlan, Tool } from '../../../../../node/toolbox/tool.js';
import { fakeContext, id } from '../../../../fixtures/node/toolbox/fake-context.js';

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

/** Makes of each job what `plan` says, and remembers what it was asked. */
function fakeToolbox(jobs: number, plan: (job: ExpandedJob) => OutputPlan) {
  const asked: ExpandedJob[] = [];
  const expanded = Array.from(
    { length: jobs },
    (_, index): ExpandedJob => ({
      state: { number: index },
      inputs: { in: [{ kind: 'dataset', id: id(index) }] },
    }),
  );
  const identifiers = expanded.map((_, index) => [`e${index}`]);
  return {
    asked,
    expand: () => ({
      jobs: expanded,
      errors: {},
      mapOver: { collectionType: 'list', identifiers, over: [{ path: 'in', id: 'c' }] },
    }),
    outputPlan(_: Tool, job: ExpandedJob) {
      asked.push(job);
      return plan(job);
    },
  };
}

const isWhole = ({ inputs }: ExpandedJob) => inputs.in?.[0]?.kind === 'collection';

describe('a tool that runs over a collection', () => {
  it('is planned in turns where others wait, with the same result', async () => {
    const made = () => fakeToolbox(120, () => ({ outputs: [output('a', 'A')], collections: [] }));
    const toolbox = made();
    const planning = planToolRunAsync(toolbox, tool, {}, context);
    // What others get to do now, before it goes on.
    expect(toolbox.asked.length).toBeLessThan(60);
    expect(await planning).toEqual(planToolRun(made(), tool, {}, context));
  });

  it('is planned once for each job, and once for the labels of all that the jobs make together', () => {
    const toolbox = fakeToolbox(3, (job) => {
      const on = isWhole(job) ? 'collection' : `data ${String(job.state.number)}`;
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
    expect(toolbox.asked.length).toBe(4);
  });

  it('takes the label of an output that only a later job makes from that job', () => {
    const toolbox = fakeToolbox(2, (job) => ({
      outputs: [
        output('a', 'A'),
        ...(job.state.number === 1 ? [output('late', isWhole(job) ? 'Late on all' : 'Late')] : []),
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
