import { describe, expect, it } from 'vitest';
import {
  listPlannedPairs,
  planWorkflowInputs,
  type WorkflowInputFileSystem,
} from '../../../bin/node-commands/workflow/inputs.js';
import {
  formatWorkflowCheck,
  listWorkflowToolVersions,
  summarizeWorkflowIo,
} from '../../../bin/node-commands/workflow/needs.js';
import { computeInvocationProgress } from '../../../bin/node-commands/workflow/progress.js';
import { readWorkflow } from '../../../node/workflows/read.js';
import { findLastErrorLine } from '../../../node/workflows/samples/error-line.js';

const definition = readWorkflow(`
class: GalaxyWorkflow
label: all kinds of inputs
inputs:
  reads: File
  a=b: {type: File, optional: true}
  samples: {type: collection, collection_type: list, optional: true}
  pairs: {type: collection, collection_type: 'list:paired', optional: true}
  matrix: {type: collection, collection_type: 'list:list', optional: true}
  lines: {type: int, default: 5}
steps:
  first:
    tool_id: Show beginning1
    tool_version: 1.0.2
    in: {input: reads, lineNum: lines}
  wait:
    type: pause
    in: {input: first/out_file1}
  second:
    tool_id: Show beginning1
    tool_version: 1.0.2
    in: {input: wait/output}
outputs:
  result: {outputSource: second/out_file1}
`);

const FILES = ['r.fq', 'x/s_R1.fastq.gz', 'x/s_R2.fastq.gz', 'y/a.txt', 'y/a.tab', 'z/a_1.fq', 'z/b_1.fq'];
const disk: WorkflowInputFileSystem = {
  kindOf: (path) => (FILES.includes(path) ? 'file' : ['x', 'y', 'z', 'empty'].includes(path) ? 'folder' : undefined),
  list: (folder) => FILES.filter((file) => file.startsWith(`${folder}/`)).map((file) => file.slice(folder.length + 1)),
};
const plan = (...given: string[]) => planWorkflowInputs(definition, ['reads=r.fq', ...given], disk);

describe('inputs of a workflow on the command line', () => {
  it('are identified by label, which may contain "=", or by step number', () => {
    expect(planWorkflowInputs(definition, ['1=r.fq', 'a=b=r.fq', '6=7'], disk)).toEqual([
      { step: 0, kind: 'file', path: 'r.fq' },
      { step: 1, kind: 'file', path: 'r.fq' },
      { step: 5, kind: 'value', value: 7 },
    ]);
  });

  it.each([
    [['bed'], 'names no input'],
    [['reads=bad'], 'unknown datatype'],
    [['lines=bed'], 'has no files'],
    [['samples=bed'], 'has no files'],
    [['reads=bed', '1=gff'], 'second datatype'],
  ])('reject the datatypes %j', (datatypes, reason) => {
    expect(() => planWorkflowInputs(definition, ['reads=r.fq', 'lines=1'], disk, datatypes)).toThrow(reason);
  });

  it('take one genome build each, beside their datatype', () => {
    const withBuilds = (...dbkeys: string[]) => planWorkflowInputs(definition, ['reads=r.fq'], disk, ['1=bed'], dbkeys);
    expect(withBuilds('reads=hg38')).toEqual([{ step: 0, kind: 'file', path: 'r.fq', datatype: 'bed', dbkey: 'hg38' }]);
    expect(() => withBuilds('reads=')).toThrow('--dbkey "reads=" names no valid genome build.');
    expect(() => withBuilds('reads=hg38', '1=mm10')).toThrow('second dbkey');
  });

  it('build a list from several files or a folder, with elements named after the files', () => {
    const list = (elements: object[]) => ({ step: 2, kind: 'collection', name: 'samples', type: 'list', elements });
    expect(plan('samples=r.fq', 'samples=x/s_R1.fastq.gz')[1]).toEqual(
      list([
        { name: 'r', of: 'r.fq' },
        { name: 's_R1', of: 'x/s_R1.fastq.gz' },
      ]),
    );
    // The extensions are retained because the names would collide without them.
    expect(plan('samples=y')[1]).toEqual(
      list([
        { name: 'a.txt', of: 'y/a.txt' },
        { name: 'a.tab', of: 'y/a.tab' },
      ]),
    );
  });

  it('pair files by their names', () => {
    const pair = [
      { name: 'forward', of: 'x/s_R1.fastq.gz' },
      { name: 'reverse', of: 'x/s_R2.fastq.gz' },
    ];
    expect(plan('pairs=x')[1]).toMatchObject({ type: 'list:paired', elements: [{ name: 's', of: pair }] });
    expect(() => plan('pairs=z')).toThrow('the names of its files, such as z/a_1.fq, do not form any');
    expect(() => plan('pairs=r.fq')).toThrow('r.fq has no single mate');
    expect(listPlannedPairs(plan('pairs=x', 'samples=y'))).toEqual([
      { input: 'pairs', name: 's', forward: 'x/s_R1.fastq.gz', reverse: 'x/s_R2.fastq.gz' },
    ]);
  });

  it.each([
    [['lines=5'], 'Required workflow inputs are missing: "reads".'],
    [['reads'], '--input expects NAME=VALUE, but got "reads". The workflow has "reads", "a=b", "samples"'],
    [['raeds=r.fq'], 'The workflow has no input "raeds"; it has "reads", "a=b", "samples"'],
    [['reads=gone.fq'], 'There is no file gone.fq.'],
    [['reads=x'], 'The input "reads" expects one file, not a folder.'],
    [['reads=r.fq', 'reads=r.fq'], 'The input "reads" expects exactly one file.'],
    [['reads=r.fq', 'samples=empty'], 'The input "samples" was given the folder empty, which contains no files.'],
    [['reads=r.fq', 'samples=r.fq', 'samples=r.fq'], 'was given two files named r.fq'],
    [['reads=r.fq', 'matrix=x'], 'expects a collection of type list:list, which this command cannot build from files'],
    [['reads=r.fq', 'lines=many'], 'the input "lines" must be a whole number, not "many"'],
  ])('%j is rejected with a one-line error', (given, words) => {
    expect(() => planWorkflowInputs(definition, given, disk)).toThrow(words);
  });
});

it('the workflow check lists inputs in command-line syntax, outputs and missing tools', () => {
  expect(listWorkflowToolVersions(definition)).toEqual([{ id: 'Show beginning1', version: '1.0.2' }]);
  expect(formatWorkflowCheck({ ...summarizeWorkflowIo(definition), missing: ['x'], changes: [] })).toEqual([
    'all kinds of inputs: 9 steps',
    '  --input "reads=…"  a file',
    '  --input "a=b=…"  a file, optional',
    '  --input "samples=…"  files, optional',
    '  --input "pairs=…"  files, in pairs, optional',
    '  --input "matrix=…"  a collection of the type list:list, optional',
    '  --input "lines=…"  integer; by default 5, optional',
    'Outputs: result.',
    'Not installed on this node: x.',
    '`galaxy-node workflow install FILE` installs the exact versions of all tools, with their programs.',
  ]);
});

describe('the progress of an invocation', () => {
  const step = (order_index: number, more: object = {}) => ({
    ...{ order_index, state: 'scheduled', action: null, job_id: null, implicit_collection_jobs_id: null },
    ...{ subworkflow_invocation_id: null, outputs: {}, output_collections: {}, ...more },
  });
  const at = (state: string, steps: object[], jobs: { id: string; states: Record<string, number> }[]) =>
    computeInvocationProgress(definition, { state, steps } as Parameters<typeof computeInvocationProgress>[1], jobs);

  it('counts steps whose jobs have finished, and names the current step', () => {
    expect(at('ready', [step(6, { job_id: 'a' })], [{ id: 'a', states: { running: 1 } }])).toEqual({
      ...{ isOver: false, isWell: false, done: 0, total: 3, at: 'step 7 ("first")', waiting: [] },
    });
    const paused = at('ready', [step(6, { job_id: 'a' }), step(7, { state: 'new' })], [{ id: 'a', states: { ok: 1 } }]);
    expect(paused).toMatchObject({ isOver: false, done: 1, waiting: ['step 8 ("wait")'] });
  });

  it('is finished when no step can proceed, and successful if every job succeeded', () => {
    const steps = [step(6, { job_id: 'a' }), step(7), step(8, { job_id: 'b' })];
    const ends = (last: string) =>
      at('scheduled', steps, [
        { id: 'a', states: { ok: 1 } },
        { id: 'b', states: { [last]: 1 } },
      ]);
    expect(ends('queued')).toMatchObject({ isOver: false, done: 2 });
    expect(ends('ok')).toMatchObject({ isOver: true, isWell: true, done: 3 });
    for (const bad of ['error', 'paused', 'deleted']) expect(ends(bad)).toMatchObject({ isOver: true, isWell: false });
    expect(at('failed', steps, [])).toMatchObject({ isOver: true, isWell: false });
  });
});

it.each([
  ['Java', '\tat org.example.Main.run(Main.java:3)\n\t... 7 more\n'],
  ['R', 'Calls: read.delim -> read.table\nExecution halted\n'],
])('reports the cause of a failure in %s, and not the end of its stack trace', (_, trace) => {
  expect(findLastErrorLine(`Starting\nError: no lines\n${trace}`)).toBe('Error: no lines');
});
