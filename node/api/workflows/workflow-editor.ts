/** Routes with which Galaxy's workflow editor gets the form, inputs and outputs of a step. */

import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { findNewestTool } from '../../toolbox/parameters/former.js';
import { resolveWorkflowDefinition } from '../../workflows/from-editor.js';
import { findInputStepProblem } from '../../workflows/input-check.js';
import { normalizeInputStepState, unflattenFormFields } from '../../workflows/input-state.js';
import { buildEditorStepModel, generateStepOutlines, runFormsInSlices } from '../../workflows/step-model.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { parseJsonField } from '../http/form-body.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { assertNamesTool } from './own-tools.js';
import { createEditorStepModelDeps, loadRemoteChoices, type WorkflowDepKeys } from './workflows.js';

const json = z.record(z.string(), z.json());
const moduleBody = z.looseObject({
  type: z
    .enum(['data_input', 'data_collection_input', 'parameter_input', 'tool', 'subworkflow', 'pause', 'pick_value'])
    .nullish(),
  content_id: z.string().max(1000).nullish(),
  tool_id: z.string().max(1000).nullish(),
  tool_version: z.string().max(255).nullish(),
  tool_uuid: z.string().max(64).nullish(),
  tool_state: z.unknown().optional(),
  inputs: z.unknown().optional(),
});

export const workflowEditorRoutes: ApiRouteRegistrar<WorkflowDepKeys> = (parent, deps) => {
  const app = withRules(parent, { readsTables: true });
  app.post('/api/workflows/build_module', async (request) => {
    const { view } = requireSignedInUser(request);
    const body = parseRequestInput(moduleBody, request.body);
    const type = body.type ?? 'tool';
    const sent = (body.tool_state ? parseJsonField(body.tool_state, 'tool_state') : body.inputs) ?? {};
    const given = parseRequestInput(json, sent) as JsonObject;
    const id = body.content_id ?? body.tool_id ?? '';
    // The editor names no version for a step that the user has just added.
    const newest = isWebClient(request) ? findNewestTool(deps.toolbox, id) : undefined;
    const step = {
      type,
      label: undefined,
      connections: [],
      // Tool steps accept both flat and nested state. Other steps need their flat keys nested first.
      state: type === 'tool' ? given : normalizeInputStepState(type, unflattenFormFields(given)),
      ...(type === 'tool'
        ? {
            tool: {
              id,
              version: body.tool_version ?? newest?.version ?? '',
              ...(body.tool_uuid ? { uuid: body.tool_uuid } : {}),
            },
          }
        : {}),
      ...(type === 'subworkflow' ? { subworkflow: resolveWorkflowDefinition(view, id) } : {}),
    };
    await loadRemoteChoices(deps, [step]);
    const tools = createEditorStepModelDeps(deps, request.caller);
    const [outline] = type === 'subworkflow' ? await runFormsInSlices(generateStepOutlines([step], tools)) : [];
    const model = buildEditorStepModel(step, tools, outline);
    if (body.tool_uuid && model.tool?.id === body.tool_uuid) assertNamesTool(id, model.tool);
    const invalid = Object.keys(model.invalidValues ?? {}).length > 0 ? model.invalidValues : undefined;
    const problem = findInputStepProblem(step);
    const text = (name: string) => (typeof given[name] === 'string' ? given[name] : '');
    return {
      label: text('__label'),
      annotation: text('__annotation'),
      name: model.name,
      tool_state: model.state,
      content_id: model.tool?.declaredId ?? model.tool?.id ?? (id || null),
      tool_version: model.tool?.version ?? null,
      inputs: model.inputs,
      outputs: model.outputs,
      config_form: model.form,
      errors: model.errors ?? invalid ?? (problem && `This input ${problem}.`) ?? null,
      post_job_actions: {},
    };
  });

  // Galaxy predicts tools with a model trained on its usage data. This node has no such model.
  app.post('/api/workflows/get_tool_predictions', async (request) => {
    const { tool_sequence: current } = parseRequestInput(
      z.looseObject({ tool_sequence: z.unknown().optional() }),
      request.body,
    );
    return { current_tool: current ?? '', predicted_data: null };
  });
};
