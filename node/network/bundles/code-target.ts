/**
 * Loads the tools of a fetched bundle outside the toolbox, and compares them with the node's tools before installation.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import type { Publication } from '../../../protocol/trust/bundle.js';
import { filesIn, RECORD_NAME, ShedFolder } from '../../toolbox/shed/installed.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { lineageOf, shortToolId } from '../../toolbox/tool-address.js';
import { toolDigest } from '../../toolbox/tool-digest.js';
import { compareVersions } from '../../toolbox/toolbox.js';
import { bundleErrors } from './errors.js';
import { type LocalTools, loadTools } from './local-tools.js';
import type { CodeManifest } from './manifest.js';
import { shortId } from './names.js';

export interface StagedCode {
  /** The staging folder. Renaming it to `to` installs the bundle. */
  from: string;
  to: string;
  tools: Tool[];
  notes: string[];
  /** Whether the node already has all of the bundle's tools. */
  isPresent: boolean;
  /** The local tools over which the bundle's tools would take precedence for some requests. */
  shadowed: Tool[];
}

export const toolLabel = ({ id, version }: Tool) => `version ${version} of "${id}"`;

/**
 * Validates a downloaded code bundle and prepares its installation. `staged` is laid out like a Tool Shed revision.
 * @throws `bundle/invalid`, `bundle/conflict`
 */
export async function stageCode(
  local: LocalTools,
  { id, name }: Publication,
  manifest: CodeManifest,
  { staged, now }: { staged: string; now: number },
): Promise<StagedCode> {
  const files = filesIn(staged);
  const record = manifest.kind === 'repository' && {
    ...manifest.repository,
    installedAt: now,
    fetchedBy: 'archive' as const,
  };
  if (record) writeDurably(staged, RECORD_NAME, `${JSON.stringify(record, null, 2)}\n`);
  const loaded = await loadTools(
    local,
    record ? { folders: [], repositories: [{ ...record, files }] } : { folders: [staged] },
  );
  const tools = loaded.tools();
  const problems = loaded.problems().map(({ message }) => message.replaceAll(`${files}/`, '').replace(/\.$/, ''));
  const reason = loadProblem(manifest, tools, problems);
  if (reason !== undefined) throw bundleErrors('invalid', { name, reason });

  const to = record
    ? new ShedFolder(local.toolsFolder).revisionFolder(record)
    : join(local.toolsFolder, `bundle-${shortId(id)}`);
  const findExisting = (tool: Tool) =>
    local.toolbox.tools().find((one) => one.id === tool.id && one.version === tool.version);
  for (const tool of tools) {
    const existing = findExisting(tool);
    // Revisions of one repository often share a tool version. That is shadowing, which the administrator may allow.
    if (
      existing &&
      existing.repository?.revision === tool.repository?.revision &&
      toolDigest(existing) !== toolDigest(tool)
    ) {
      throw bundleErrors('conflict', {
        name,
        reason: `this node already has ${toolLabel(existing)} with different content`,
      });
    }
  }
  return {
    from: record ? staged : files,
    to,
    tools,
    notes: problems.map((message) => `Skipped: ${message}.`),
    isPresent: record ? existsSync(to) : tools.every(findExisting),
    shadowed: tools.flatMap((tool) => findShadowedTools(tool, local.toolbox)),
  };
}

function loadProblem(manifest: CodeManifest, tools: readonly Tool[], [problem]: readonly string[]): string | undefined {
  // A repository's tool ids begin with the repository name, so they cannot impersonate other tools.
  if (manifest.kind === 'repository') return tools.length === 0 ? problem : undefined;
  const indexOf = (tool: Tool) =>
    manifest.tools.findIndex(({ id, version }) => id === tool.id && version === tool.version);
  const undeclared = tools.find((tool) => indexOf(tool) < 0);
  if (undeclared) return `it contains ${toolLabel(undeclared)}, which its manifest does not declare`;
  return tools.some((tool) => indexOf(tool) === 0) ? undefined : (problem ?? 'it does not contain its tool');
}

/**
 * Returns the local tools that `tool` would shadow. Requests may omit the version, or use a Tool Shed tool's short id.
 */
function findShadowedTools(tool: Tool, toolbox: Pick<Toolbox, 'tool'>): Tool[] {
  const exact = toolbox.tool(tool.id, tool.version);
  if (exact) return toolDigest(exact) === toolDigest(tool) ? [] : [exact];
  const usual = toolbox.tool(shortToolId(tool.id));
  if (usual === undefined) return [];
  if (tool.repository) return usual.repository && lineageOf(usual.id) !== lineageOf(tool.id) ? [usual] : [];
  return usual.repository || compareVersions(tool.version, usual.version) >= 0 ? [usual] : [];
}
