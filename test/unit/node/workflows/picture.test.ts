import { expect, it } from 'vitest';
import { renderWorkflowSvg } from '../../../../node/workflows/picture.js';
import {
  buildStepConnections,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../fixtures/node/workflows/invocations/workflows.js';

it('draws a box per step and a line per connection, and escapes labels', () => {
  const drawn = buildTestWorkflow(
    buildWorkflowStep('data_input', { label: 'reads & <b>', position: { left: -50, top: 10 } }),
    buildToolStep('cat1', { input1: [0, 'output'] }, { position: { left: 300, top: 'no number' } }),
    buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'out_file1'] }) }),
  );
  const picture = renderWorkflowSvg(drawn, ({ tool }) => tool?.id ?? 'a step with a name that is far too long');
  expect(picture.match(/<rect/g)).toHaveLength(3);
  expect(picture.match(/<path/g)).toHaveLength(2);
  expect(picture).toContain('>1: reads &amp; &lt;b&gt;</text>');
  expect(picture).toContain('>2: cat1</text>');
  expect(picture).toContain('…</text>');
  expect(picture).toContain('viewBox="-70 -20 ');
  expect(picture).not.toContain('NaN');
});
