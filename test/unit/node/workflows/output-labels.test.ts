/** Two steps of one tool have the same output label once both outputs are ticked in the editor. */
import { expect, it } from 'vitest';
import { readWorkflow } from '../../../../node/workflows/read.js';

function buildWorkflow(fields: object) {
  const step = (id: number) => ({
    id,
    type: 'tool',
    tool_id: 'plot',
    workflow_outputs: [{ output_name: 'png', label: 'png' }],
    ...fields,
  });
  return { name: 'Plots', steps: { 0: step(0), 1: step(1), 2: step(2) } };
}

it('saves repeated output labels from the editor with the number of their step', () => {
  const { steps } = readWorkflow(buildWorkflow({ config_form: {} }));
  expect(steps.map(({ outputs }) => outputs[0]?.label)).toEqual(['png', 'png (step 2)', 'png (step 3)']);
});

it('leaves a saved label with its output when an earlier step gets the same one', () => {
  const workflow = buildWorkflow({ config_form: {} });
  Object.assign(workflow.steps[2].workflow_outputs[0] ?? {}, { uuid: '0b1f6d52-6a0e-4b53-9f0c-2f6a1c7d8e90' });
  const { steps } = readWorkflow(workflow);
  expect(steps.map(({ outputs }) => outputs[0]?.label)).toEqual(['png (step 1)', 'png (step 2)', 'png']);
});

it('treats the outputs of a duplicated step as new', () => {
  const uuid = '0b1f6d52-6a0e-4b53-9f0c-2f6a1c7d8e90';
  const workflow = buildWorkflow({ config_form: {} });
  for (const { id, workflow_outputs: outputs } of Object.values(workflow.steps))
    Object.assign(outputs[0] ?? {}, { uuid, label: id === 2 ? 'relabelled' : 'plot' });
  const { steps } = readWorkflow(workflow);
  expect(steps.map(({ outputs }) => outputs[0]?.label)).toEqual(['plot', 'plot (step 2)', 'relabelled']);
  expect(steps.map(({ outputs }) => outputs[0]?.uuid === uuid)).toEqual([true, false, false]);
});

it('rejects repeated output labels in a file', () => {
  expect(() => readWorkflow(buildWorkflow({}))).toThrow('which another output already has');
});
