/** Builds the tool form model for GET and POST /api/tools/{id}/build, with the values that the user has entered. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { describeTool } from '../describe.js';
import { helpHtml } from '../help/help.js';
import type { LoadedTool } from '../loaded.js';
import type { ToolContext } from '../tool.js';
import { currentState, parametersFor } from './former.js';
import { type ModelDeps, ParameterModels, stateInputs } from './parameter-model.js';
import { givenOf } from './parameters.js';

export function toolForm(
  tool: LoadedTool,
  deps: Pick<ModelDeps, 'datatypes' | 'converterFor'> & { context: ToolContext; versions: string[] },
  inputs: JsonObject,
): JsonObject {
  const models = new ParameterModels(deps);
  const parameters = models.group(parametersFor(tool, inputs), givenOf(currentState(tool, inputs)));
  return {
    ...describeTool(tool, deps, { ioDetails: false, linkDetails: true }),
    inputs: parameters,
    help: helpHtml(tool.help, tool.helpFormat),
    // Galaxy labels rendered HTML help with this format; the client shows other formats as plain text.
    help_format: 'restructuredtext',
    citations: tool.citations.length > 0,
    sharable_url: null,
    message: '',
    warnings: '',
    versions: deps.versions,
    errors: models.errors,
    tool_errors: null,
    state_inputs: stateInputs(parameters),
    job_id: null,
    job_remap: null,
    history_id: deps.context.historyId,
    display: tool.action === 'command' || tool.action === 'expression',
    action: '/tool_runner/index',
    method: 'post',
    enctype: 'application/x-www-form-urlencoded',
    credentials: [],
  };
}
