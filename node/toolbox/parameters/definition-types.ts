/** The types of parameter definitions in Galaxy's API. parameter-definitions.ts builds the values. */
import type { components, GalaxyApiPaths } from '@galaxyproject/galaxy-api-client';

export type GalaxyOpenApiSchemas = components['schemas'];

export type ToolParameterDefinitionsResponse =
  GalaxyApiPaths['/api/tools/{tool_id}/inputs']['get']['responses'][200]['content']['application/json'];

/** CWL parameter types are omitted, because a node runs no CWL tools. */
export type ParameterDefinition = Extract<ToolParameterDefinitionsResponse[number], { parameter_type: `gx_${string}` }>;
