/** Serialises a tool's requirements and their resolution status in Galaxy's format. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { isContainerType } from '../../toolbox/requirements/requirements.js';
import type { ResolvedToolRequirement, Tool } from '../../toolbox/tool.js';

/** Serialises a tool's package requirements, excluding containers. */
export function serializeToolPackageRequirements(tool: Tool): JsonObject[] {
  return tool.requirements
    .filter(({ type }) => !isContainerType(type))
    .map(({ name, version, type }) => ({ name, version: version ?? null, type, specs: [] }));
}

/** Galaxy's `NullDependency` status, which means that no package or container was resolved. */
export const NULL_DEPENDENCY_STATUS: JsonObject = {
  model_class: 'NullDependency',
  dependency_type: null,
  name: null,
  version: null,
  exact: true,
  cacheable: false,
};

export function serializeDependencyStatus({ name, version, by, exact = false }: ResolvedToolRequirement): JsonObject {
  const common = { name, version: version ?? null, cacheable: false };
  if (by === 'nothing') return { ...NULL_DEPENDENCY_STATUS, ...common };
  return {
    ...common,
    model_class: 'Dependency',
    dependency_type: by,
    exact,
    dependency_resolver: { model_class: 'DependencyResolver', resolver_type: by },
  };
}
