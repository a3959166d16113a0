import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { WorkflowDefinition } from '../../../../node/workflows/definition.js';
import { resolveStepTool } from '../../../../node/workflows/step-model.js';
import { buildWorkflowVersionDrafts, loadWorkflowDefinition } from '../../../../node/workflows/versions.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../fixtures/node/workflows/invocations/workflows.js';

const INTERSECT = 'shed.example.org/repos/iuc/bedtools/bedtools_intersectbed/2.30.0';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
});
afterAll(removeCollectionTools);

const intersect = (state: JsonObject = {}, input = 'inputA') =>
  buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep(INTERSECT, { [input]: [0, 'output'] }, { state, uuid: '0c9e4ea8-7b0a-4d4e-9f1f-5f7f0a9f0001' }),
  );

function stored(by: '0.2.0' | 'this version', definition: WorkflowDefinition, previous?: WorkflowDefinition) {
  const drafts = buildWorkflowVersionDrafts({ id: 'v', workflow: 'w', createdAt: 1 }, definition, previous);
  const revised = drafts.pop()?.payload ?? {};
  if (by === '0.2.0') delete revised.standIns;
  const record = { ...revised, definition: drafts.map(({ payload }) => payload.definition) };
  return loadWorkflowDefinition({ get: () => record } as unknown as AccountView, 'v');
}

const toolIn = ({ steps }: WorkflowDefinition) =>
  resolveStepTool(steps[1] ?? {}, { toolbox, ownTool: () => undefined }).tool?.id;

it("resolves a Tool Shed id to an administrator's wrapper, but never to a bundled tool", () => {
  expect(toolbox.tool('shed.example.org/repos/ada/double/double/1')?.id).toBe('double');
  expect(toolbox.tool(INTERSECT)).toBeUndefined();
  expect(toolIn(stored('this version', intersect()))).toBeUndefined();
});

it('keeps using the bundled tool for a compatible step saved by 0.2.0, even after a copy or edit', () => {
  const old = stored('0.2.0', intersect({ __page__: null }));
  const versions = [old, stored('this version', old), stored('this version', intersect(), old)];
  expect(versions.map(toolIn)).toEqual(Array(3).fill('bedtools_intersectbed'));
});

it('treats the tool as missing if a step saved by 0.2.0 would lose a value or connection', () => {
  expect(toolIn(stored('0.2.0', intersect({ invert: true })))).toBeUndefined();
  expect(toolIn(stored('0.2.0', intersect({}, 'genome')))).toBeUndefined();
});
