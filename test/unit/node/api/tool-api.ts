/** Test fixture: a node's API whose toolbox contains only the wrappers in a given folder. */
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { NodeOptions } from '../../../../node/options.js';
import type { ToolDependencyResolver } from '../../../../node/toolbox/requirements/requirements.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';

export async function openToolApi(
  folder: string,
  options: Partial<NodeOptions> = {},
  programs?: ToolDependencyResolver,
): Promise<TestApi & { toolbox: Toolbox }> {
  const datatypes = createDatatypes();
  const deps = { datatypes, log: silentLogger, ...(programs ? { programs } : {}) };
  const toolbox = await createToolbox(deps, { folders: [folder], bundled: false });
  return { ...(await openTestApi(options, datatypes, toolbox)), toolbox };
}
