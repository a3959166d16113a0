/** Builds the tool form model for GET and POST /api/tools/{id}/build, with the values that the user has entered. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import { serializeToolForApi } from '../describe.js';
import { renderToolHelp } from '../help/help.js';
import type { LoadedTool } from '../loaded.js';
import { serializeCredentialService } from '../requirements/credentials.js';
import type { ToolParameterDataLookup } from '../tool.js';
import { getInputsWithLegacyOptions, migrateToolState } from './former.js';
import { flattenFormState, ToolFormParameterModelBuilder, type ToolFormParameterModelDeps } from './parameter-model.js';
import { indexSubmittedInputs } from './parameters.js';

export function buildToolForm(
  tool: LoadedTool,
  deps: Pick<ToolFormParameterModelDeps, 'datatypes' | 'converterFor'> & {
    context: ToolParameterDataLookup;
  },
  inputs: JsonObject,
): JsonObject {
  const models = new ToolFormParameterModelBuilder(deps);
  const parameters = models.group(
    getInputsWithLegacyOptions(tool, inputs),
    indexSubmittedInputs(migrateToolState(tool, inputs)),
  );
  return {
    ...serializeToolForApi(tool, deps, { ioDetails: false, linkDetails: true }),
    inputs: parameters,
    help: getRenderedHelp(tool),
    // Galaxy labels rendered HTML help with this format; the client shows other formats as plain text.
    help_format: 'restructuredtext',
    citations: tool.citations.length > 0,
    sharable_url: null,
    message: '',
    warnings: '',
    errors: models.errors,
    tool_errors: null,
    state_inputs: flattenFormState(parameters),
    job_id: null,
    job_remap: null,
    history_id: deps.context.historyId,
    display: ['command', 'expression', 'export'].includes(tool.action),
    action: '/tool_runner/index',
    method: 'post',
    enctype: 'application/x-www-form-urlencoded',
    credentials: (tool.credentials ?? []).map(serializeCredentialService),
  };
}

const renderedHelp = new WeakMap<LoadedTool, string>();

/** Returns a tool's help as HTML. It is cached, because rendering takes longer than building the rest of most forms. */
function getRenderedHelp(tool: LoadedTool): string {
  const help = renderedHelp.get(tool) ?? renderToolHelp(tool.help, tool.helpFormat);
  renderedHelp.set(tool, help);
  return help;
}
