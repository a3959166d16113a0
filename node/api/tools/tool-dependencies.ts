/**
 * /api/dependency_resolvers: which programs the tools need and where they come from, for the administrator's page
 * "Manage dependencies" and BioBlend.
 */
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { toolShedErrors } from '../../toolbox/shed/errors.js';
import type { Tool } from '../../toolbox/tool.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors, requireFound } from '../http/errors.js';
import { commaListSchema } from '../http/queries.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';
import { serializeDependencyStatus, serializeToolPackageRequirements } from '../serializers/requirement.js';

const summaryQuery = z.object({
  index_by: z.enum(['requirements', 'tools']).default('requirements'),
  tool_ids: commaListSchema.optional(),
  resolver_type: z.string().max(255).optional(),
});
const removalBody = z.object({ paths: z.array(z.string().max(4096)).max(1000) });
const installBody = z.object({ tool_ids: z.array(z.string().max(1024)).min(1).max(1000) });

export const toolDependencyRoutes: ApiRouteRegistrar<'toolbox' | 'sheds'> = (parent, { toolbox, sheds }) => {
  const app = withRules(parent, { administration: true });
  app.get('/api/dependency_resolvers/toolbox', reads(), async (request) => {
    requireAdmin(request);
    const { index_by: by, tool_ids: wanted, resolver_type: resolver } = parseRequestInput(summaryQuery, request.query);
    const rows = new Map<string, { requirements: JsonObject[]; status: JsonObject[]; tool_ids: string[] }>();
    for (const tool of uniqueToolsById(toolbox.tools())) {
      if (wanted !== undefined && by === 'tools' && !wanted.includes(tool.id)) continue;
      const packages = toolbox.packages?.(tool) ?? [];
      if (packages.length === 0) continue;
      if (resolver !== undefined && !packages.some((one) => one.by === resolver)) continue;
      const requirements = serializeToolPackageRequirements(tool);
      const key = by === 'tools' ? tool.id : JSON.stringify(requirements);
      const row = rows.get(key);
      if (row) row.tool_ids.push(tool.id);
      else rows.set(key, { requirements, status: packages.map(serializeDependencyStatus), tool_ids: [tool.id] });
    }
    return [...rows.values()];
  });

  app.post('/api/dependency_resolvers/toolbox/install', async (request) => {
    requireAdmin(request);
    const tools = parseRequestInput(installBody, request.body).tool_ids.map((id) =>
      requireFound(toolbox.tool(id), 'tool', id),
    );
    const reasons = await sheds.installPrograms?.(tools.map(({ id }) => id));
    if (reasons !== undefined) throw toolShedErrors('no-programs', { reasons });
    return tools.map((tool) => ({
      tool_ids: [tool.id],
      status: toolbox.packages?.(tool).map(serializeDependencyStatus) ?? [],
    }));
  });

  // No environment is offered for removal, because another Galaxy may share the conda installation.
  app.get('/api/dependency_resolvers/unused_paths', reads(), async (request) => {
    requireAdmin(request);
    return [];
  });

  app.put('/api/dependency_resolvers/unused_paths', async (request) => {
    requireAdmin(request);
    if (parseRequestInput(removalBody, request.body).paths.length === 0) return null;
    throw apiErrors('bad-parameter', {
      parameter: 'paths',
      reason: 'may only name unused environments, and this node lists none; remove an environment with conda',
    });
  });
};

/** Deduplicates tools by id, retaining the first occurrence. */
export function uniqueToolsById(tools: readonly Tool[]): Tool[] {
  const seen = new Set<string>();
  return tools.filter(({ id }) => !seen.has(id) && seen.add(id));
}
