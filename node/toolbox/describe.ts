/** Serialises a tool in Galaxy's format for GET /api/tools/{id}. */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { CompiledToolOutputDefinition, LoadedTool } from './loaded.js';
import { ToolFormParameterModelBuilder, type ToolFormParameterModelDeps } from './parameters/parameter-model.js';
import { indexSubmittedInputs } from './parameters/parameters.js';

export function serializeToolForApi(
  tool: LoadedTool,
  deps: Pick<ToolFormParameterModelDeps, 'datatypes'>,
  options: { ioDetails: boolean; linkDetails: boolean },
): JsonObject {
  const description: JsonObject = {
    model_class: modelClass(tool),
    id: tool.id,
    name: tool.name,
    version: tool.version,
    description: tool.description,
    labels: [],
    edam_operations: tool.edamOperations,
    edam_topics: tool.edamTopics,
    hidden: tool.hidden ? 'True' : '',
    is_workflow_compatible: tool.action !== 'internal' && tool.action !== 'source' && !tool.dataManager,
    xrefs: tool.xrefs.map(({ reftype, value }) => ({ reftype, value })),
    panel_section_id: tool.section.id,
    panel_section_name: tool.section.name,
    form_style: tool.action === 'internal' ? 'special' : 'regular',
    tool_shed_repository: repositoryModel(tool),
    config_file: null,
    icon: tool.icon ?? null,
    license: tool.license ?? null,
    creator:
      tool.creators.length === 0
        ? null
        : tool.creators.map(({ kind, attributes }) => ({
            class: kind === 'person' ? 'Person' : 'Organization',
            ...attributes,
          })),
    requirements: tool.requirements.map(({ name, version, type }) => ({ name, version: version ?? null, type })),
  };
  if (options.linkDetails) {
    const page = tool.dataSource ? '/tool_runner/data_source_redirect' : '/tool_runner';
    description.link = `${page}?tool_id=${encodeURIComponent(tool.id)}`;
    description.min_width = -1;
    description.target = tool.dataSource ? '_top' : 'galaxy_main';
  }
  if (options.ioDetails) {
    const models = new ToolFormParameterModelBuilder({ datatypes: deps.datatypes });
    description.inputs = models.group(tool.inputs, indexSubmittedInputs({}));
    description.outputs = tool.outputs.map((output) => outputModel(output, deps));
  }
  return description;
}

function modelClass({ dataSource, dataManager, entryPoints }: LoadedTool): string {
  if (dataManager) return 'DataManagerTool';
  return dataSource ? 'DataSourceTool' : entryPoints ? 'InteractiveTool' : 'Tool';
}

function repositoryModel({ repository }: LoadedTool): JsonValue {
  if (repository === undefined) return null;
  const { name, owner, revision, shed } = repository;
  return { name, owner, changeset_revision: revision, tool_shed: shed };
}

function outputModel(
  output: CompiledToolOutputDefinition,
  { datatypes }: Pick<ToolFormParameterModelDeps, 'datatypes'>,
): JsonValue {
  if (output.kind === 'collection') return collectionModel(output);
  const type = datatypes.get(output.format);
  return {
    model_class: 'ToolOutput',
    name: output.name,
    format: output.format,
    format_source: output.formatSource ?? null,
    metadata_source: output.metadataSource ?? '',
    default_identifier_source: output.defaultIdentifierSource ?? '',
    label: output.label ?? null,
    hidden: output.hidden,
    output_type: 'data',
    edam_format: type?.edamFormat ?? null,
    edam_data: type?.edamData ?? null,
    count: 1,
  };
}

function collectionModel(output: CompiledToolOutputDefinition): JsonValue {
  return {
    model_class: 'ToolOutputCollection',
    name: output.name,
    label: output.label ?? null,
    hidden: output.hidden,
    output_type: 'collection',
    default_format: output.format,
    default_format_source: output.formatSource ?? null,
    default_metadata_source: output.metadataSource ?? '',
    inherit_format: output.inheritFormat,
    inherit_metadata: false,
    dynamic_structure: output.discover.length > 0,
    structure: {
      collection_type: output.collectionType ?? null,
      collection_type_source: output.typeSource ?? null,
      collection_type_from_rules: null,
      structured_like: output.structuredLike ?? null,
      discover_datasets: output.discover.map(({ pattern, directory, visible }) => ({ pattern, directory, visible })),
    },
  };
}
