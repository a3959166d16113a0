import { expect, it } from 'vitest';
import { findKeptOutputs, hasMarkedOutputs } from '../../../../node/workflows/intermediates/kept-outputs.js';
import {
  buildStepConnections,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../fixtures/node/workflows/invocations/workflows.js';

const mark = (output: string, label = 'result') => ({ outputs: [{ output, label, uuid: '' }] });
const INPUT = buildWorkflowStep('data_input');

it('follows a marked output back through the steps that only pass data on, and no further', () => {
  const workflow = buildTestWorkflow(
    INPUT,
    buildToolStep('trim', { one: [0, 'output'] }),
    buildToolStep('map', { one: [1, 'out'] }),
    buildWorkflowStep('pause', { connections: buildStepConnections({ input: [2, 'bam'] }) }),
    buildToolStep('__FLATTEN__', { input: [3, 'output'] }),
    buildWorkflowStep('pick_value', {
      connections: buildStepConnections({ input_0: [4, 'output'] }),
      ...mark('output'),
    }),
    buildToolStep('__FLATTEN__', { input: [2, 'log'] }),
  );
  expect([1, 2, 4, 6].map((step) => [...findKeptOutputs(workflow, [], step)])).toEqual([[], ['bam'], ['output'], []]);
});

it("keeps a subworkflow's output only if the outermost workflow marks it, even if it is the subworkflow's input", () => {
  const subworkflow = buildTestWorkflow(
    INPUT,
    buildToolStep('__FLATTEN__', { input: [0, 'output'] }, mark('output', 'flat')),
    buildToolStep('count', { one: [0, 'output'] }, mark('out', 'counts')),
  );
  const connections = [{ input: 'reads', inner: 0, from: { step: 1, output: 'out' } }];
  const build = (marks = {}) =>
    buildTestWorkflow(
      { ...INPUT, ...mark('output') },
      buildToolStep('trim', { one: [0, 'output'] }),
      buildWorkflowStep('subworkflow', { subworkflow, connections, ...marks }),
    );
  const listKept = (port: string) =>
    [
      findKeptOutputs(build(mark(port)), [], 1),
      ...[1, 2].map((step) => findKeptOutputs(build(mark(port)), [2], step)),
    ].map((names) => [...names]);
  expect(listKept('flat')).toEqual([['out'], ['output'], []]);
  expect(listKept('counts')).toEqual([[], [], ['out']]);
  expect([build(), build(mark('flat'))].map(hasMarkedOutputs)).toEqual([false, true]);
});
