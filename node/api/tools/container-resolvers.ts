/**
 * Routes that report which container a tool would use (/api/container_resolvers), for the "Manage dependencies" page
 * and BioBlend. The image comes from the wrapper, the configuration or BioContainers. Unlike in Galaxy, the install
 * routes fetch nothing; images are fetched when a job needs them.
 */
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { ContainerImageSource } from '../../toolbox/requirements/image-choice.js';
import { findConfiguredContainerImage, getToolContainers } from '../../toolbox/requirements/requirements.js';
import type { Tool } from '../../toolbox/tool.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, integerParam, parseRequestInput, stringListParam } from '../http/validation.js';
import { NULL_DEPENDENCY_STATUS, serializeToolPackageRequirements } from '../serializers/requirement.js';
import { uniqueToolsById } from './tool-dependencies.js';

interface Image {
  type: 'docker' | 'singularity';
  identifier: string;
}

interface Resolver {
  type: string;
  model: string;
  images(tool: Tool): Image[];
}

const commaTexts = stringListParam.transform((values) => values.flatMap((value) => value.split(',')).filter(Boolean));

const query = z.object({
  tool_id: z.string().max(1000).optional(),
  tool_ids: commaTexts.optional(),
  'tool_ids[]': commaTexts.optional(),
  resolver_type: z.string().max(255).optional(),
  container_type: z.string().max(255).optional(),
  requirements_only: booleanParam.default(false),
  install: booleanParam.default(false),
  index: integerParam({ min: 0, max: 1000 }).optional(),
});

type ResolveQuery = z.output<typeof query>;

export const containerResolverRoutes: ApiRouteRegistrar<'toolbox' | 'options'> = (parent, { toolbox, options }) => {
  const app = withRules(parent, { administration: true, ids: { index: null } });
  const images = options['tools.container']?.images ?? {};
  const ofPackages = (from: ContainerImageSource, type: Image['type']) => (tool: Tool) => {
    const chosen = toolbox.packageImage?.(tool);
    return chosen?.from === from ? [{ type, identifier: chosen.image }] : [];
  };
  const resolvers: Resolver[] = [
    { type: 'explicit', model: 'ExplicitContainerResolver', images: explicitImages },
    { type: 'explicit_singularity', model: 'ExplicitSingularityContainerResolver', images: forSingularity },
    {
      type: 'mapping',
      model: 'MappingContainerResolver',
      images(tool) {
        const identifier = findConfiguredContainerImage(toolbox.packages?.(tool) ?? [], images);
        return identifier === undefined ? [] : [{ type: 'docker', identifier }];
      },
    },
    { type: 'cached_mulled', model: 'CachedMulledDockerContainerResolver', images: ofPackages('engine', 'docker') },
    {
      type: 'cached_mulled_singularity',
      model: 'CachedMulledSingularityContainerResolver',
      images: ofPackages('folder', 'singularity'),
    },
    { type: 'mulled', model: 'MulledDockerContainerResolver', images: ofPackages('registry', 'docker') },
  ];

  const resolve = (tool: Tool, wanted: ResolveQuery): JsonObject => ({
    tool_id: tool.id,
    status: statusOf(tool, resolvers, wanted),
    requirements: serializeToolPackageRequirements(tool),
  });

  const one = (wanted: ResolveQuery): JsonObject => {
    if (wanted.tool_id === undefined) throw apiErrors('bad-parameter', { parameter: 'tool_id', reason: 'is missing' });
    const tool = toolbox.tool(wanted.tool_id);
    if (tool === undefined) throw apiErrors('not-found', { what: 'tool', id: wanted.tool_id });
    return resolve(tool, wanted);
  };

  const all = (wanted: ResolveQuery): JsonObject[] => {
    const ids =
      wanted.tool_ids ?? wanted['tool_ids[]'] ?? (wanted.tool_id === undefined ? undefined : [wanted.tool_id]);
    const requested = uniqueToolsById(toolbox.tools()).filter(({ id }) => ids === undefined || ids.includes(id));
    return requested.map((tool) => resolve(tool, wanted));
  };

  const at = (index: number): Resolver => {
    const found = resolvers[index];
    if (found === undefined) throw apiErrors('not-found', { what: 'container resolver', id: index });
    return found;
  };

  app.get('/api/container_resolvers', reads(), async (request) => {
    requireAdmin(request);
    return resolvers.map(serializeResolver);
  });

  app.get('/api/container_resolvers/:index', reads(), async (request) => {
    requireAdmin(request);
    return serializeResolver(at(parseRequestInput(query, request.params).index ?? 0));
  });

  for (const [name, respond] of Object.entries({ resolve: one, toolbox: all })) {
    for (const place of ['', '/:index']) {
      app.get(`/api/container_resolvers${place}/${name}`, reads(), async (request) => {
        requireAdmin(request);
        const wanted = parseRequestInput(query, { ...(request.query as object), ...(request.params as object) });
        if (wanted.index !== undefined) at(wanted.index);
        return respond(wanted);
      });
      app.post(`/api/container_resolvers${place}/${name}/install`, async (request) => {
        requireAdmin(request);
        const wanted = parseRequestInput(query, { ...(request.body as object | null), ...(request.params as object) });
        if (wanted.index !== undefined) at(wanted.index);
        return respond(wanted);
      });
    }
  }
};

function statusOf(tool: Tool, resolvers: readonly Resolver[], wanted: ResolveQuery): JsonObject {
  for (const [index, resolver] of resolvers.entries()) {
    if (wanted.index !== undefined && wanted.index !== index) continue;
    if (wanted.resolver_type !== undefined && wanted.resolver_type !== resolver.type) continue;
    // With `requirements_only`, ignore the images that the wrapper names explicitly.
    if (wanted.requirements_only && resolver.type.startsWith('explicit')) continue;
    const fits = ({ type }: Image) => wanted.container_type === undefined || wanted.container_type === type;
    const image = resolver.images(tool).find(fits);
    if (image !== undefined) return containerStatus(image, resolver);
  }
  return NULL_DEPENDENCY_STATUS;
}

function containerStatus({ type, identifier }: Image, resolver: Resolver): JsonObject {
  return {
    model_class: 'ContainerDependency',
    dependency_type: type,
    name: null,
    version: null,
    exact: true,
    cacheable: false,
    environment_path: identifier,
    container_description: { identifier, type, resolve_dependencies: false, shell: '/bin/sh' },
    container_resolver: serializeResolver(resolver),
  };
}

function serializeResolver({ type, model }: Resolver): JsonObject {
  return {
    model_class: model,
    resolver_type: type,
    can_uninstall_dependencies: false,
    builds_on_resolution: false,
  };
}

function explicitImages(tool: Tool): Image[] {
  return getToolContainers(tool).map(({ type, image }) => ({ type, identifier: image }));
}

/** Returns the tool's explicit images in Singularity form. Docker images get a `docker://` prefix. */
function forSingularity(tool: Tool): Image[] {
  return explicitImages(tool).map(({ type, identifier }) => ({
    type: 'singularity',
    identifier: type === 'docker' ? `docker://${identifier}` : identifier,
  }));
}
