import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Toolbox, ToolParameterDataLookup } from '../../../../../node/toolbox/tool.js';
import { generateParameterValidation } from '../../../../../node/workflows/invocations/validate-steps.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import type { AccountView } from '../../../../../protocol/account/records.js';
import { runAtOnce } from '../../../../../protocol/runtime/event-loop-yielder.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
});
afterAll(removeCollectionTools);

const context: ToolParameterDataLookup = {
  dataset: () => undefined,
  collection: () => undefined,
  choices: () => [],
  historyId: '',
};
const view = { get: () => undefined, list: () => [] } as unknown as AccountView;
const sort = buildToolStep('Show beginning1', { input: [0, 'output'] }, { label: 'top', state: { lineNum: 10 } });
const one = buildTestWorkflow(buildWorkflowStep('data_input'), sort);
const whole = buildTestWorkflow(
  buildWorkflowStep('data_input'),
  buildWorkflowStep('subworkflow', { subworkflow: one }),
);

it.each([
  ['text for a numeric parameter', one, { 1: { lineNum: 'many' } }],
  ['an invalid value in a subworkflow', whole, { 1: { '1|lineNum': 'many' } }],
])('rejects %s, naming the step', (_what, definition, parameters: { [step: string]: JsonObject }) => {
  expect(() => runAtOnce(generateParameterValidation(toolbox, view, context, definition, parameters))).toThrow(
    /step 2 \("top"\) has an invalid value for "Select first" \(lineNum\): .*many/,
  );
});

it('does not choose a genome or column that the workflow leaves to run time', () => {
  const open = { __class__: 'RuntimeValue' };
  const step = buildToolStep(
    'choose',
    { table: [0, 'output'] },
    { state: { genome: open, column: open, build: open } },
  );
  const definition = buildTestWorkflow(buildWorkflowStep('data_input'), step);
  const check = (requested: JsonObject) => () =>
    runAtOnce(generateParameterValidation(toolbox, view, context, definition, { 1: requested }, { inputs: {} }));
  expect(check({})).toThrow(/at run time for genome; .* at run time for column/);
  expect(check({ column: '2' })).not.toThrow(/for column|for build/);
});

it('accepts a valid value, and names a requested value that would have no effect', () => {
  const check = (requested: JsonObject) => () =>
    runAtOnce(generateParameterValidation(toolbox, view, context, one, { 1: requested }));
  expect(check({ lineNum: '3' })).not.toThrow();
  expect(check({ unheard: 1 })).toThrow('was given a value for the unknown parameter "unheard"');
  expect(check({ input: { src: 'hda', id: 'x' } })).toThrow('both a connection and a run-time value for "input"');
});
