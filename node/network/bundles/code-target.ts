/**
 * Loads the tools of a fetched bundle outside the toolbox, and compares them with the node's tools before installation.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import type { PublishedToolOrDataBundle } from '../../../protocol/trust/bundle.js';
import {
  getShedRevisionFilesFolder,
  InstalledShedRepositoryStore,
  SHED_INSTALL_RECORD_FILE,
} from '../../toolbox/shed/installed.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { shortToolId, stripToolIdVersion } from '../../toolbox/tool-address.js';
import { computeNodeSpecificToolDigest } from '../../toolbox/tool-digest.js';
import { compareToolVersions } from '../../toolbox/version-order.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { toolOrDataBundleErrors } from './errors.js';
import { loadTemporaryToolbox, type NodeToolboxAndDataTables } from './local-tools.js';
import type { ToolCodeBundleManifest } from './manifest.js';
import { shortenToolOrDataBundleId } from './names.js';

export interface StagedToolCodeBundle {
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

export const formatToolVersion = ({ id, version }: Tool) => `version ${version} of "${id}"`;

/**
 * Validates a downloaded code bundle and prepares its installation. `staged` is laid out like a Tool Shed revision.
 * @throws `bundle/invalid`, `bundle/conflict`
 */
export async function stageToolCodeBundle(
  local: NodeToolboxAndDataTables,
  { id, name }: PublishedToolOrDataBundle,
  manifest: ToolCodeBundleManifest,
  { staged, now, isMirror }: { staged: string; now: number; isMirror?: boolean },
): Promise<StagedToolCodeBundle> {
  const files = getShedRevisionFilesFolder(staged);
  const revisions = new InstalledShedRepositoryStore(local.toolsFolder);
  const record = manifest.kind === 'repository' && {
    ...manifest.repository,
    installedAt: now,
    fetchedBy: 'archive' as const,
    ...((await revisions.revisionsOf(manifest.repository)).length > 0 && { isUpdate: true }),
  };
  if (record) writeDurably(staged, SHED_INSTALL_RECORD_FILE, `${JSON.stringify(record, null, 2)}\n`);
  const loaded = await loadTemporaryToolbox(
    local,
    record ? { folders: [], repositories: [{ ...record, files }] } : { folders: [staged] },
  );
  const tools = loaded.tools();
  const problems = loaded.problems().map(({ message }) => message.replaceAll(`${files}/`, '').replace(/\.$/, ''));
  const reason = loadProblem(manifest, tools, problems);
  if (reason !== undefined) throw toolOrDataBundleErrors('invalid', { name, reason });

  const to = record
    ? revisions.revisionFolder(record)
    : join(local.toolsFolder, `bundle-${shortenToolOrDataBundleId(id)}`);
  // Installed tools are loaded last, so a mirror's bundle can take the place of a built-in or configured tool.
  const isOverridden = ({ file }: Tool) => isMirror && isOutsideFolder(local.toolsFolder, file);
  const findExisting = (tool: Tool) =>
    local.toolbox.tools().find((one) => one.id === tool.id && one.version === tool.version && !isOverridden(one));
  for (const tool of tools) {
    const existing = findExisting(tool);
    // Revisions of one repository often share a tool version. One then overrides the other, which the administrator may
    // allow, so it is not a conflict.
    if (
      existing &&
      existing.repository?.revision === tool.repository?.revision &&
      computeNodeSpecificToolDigest(existing) !== computeNodeSpecificToolDigest(tool)
    ) {
      throw toolOrDataBundleErrors('conflict', {
        name,
        reason: `this node already has ${formatToolVersion(existing)} with different content`,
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

function loadProblem(
  manifest: ToolCodeBundleManifest,
  tools: readonly Tool[],
  [problem]: readonly string[],
): string | undefined {
  // The tool ids of a Tool Shed repository begin with its name, so they cannot impersonate other tools.
  if (manifest.kind === 'repository') return tools.length === 0 ? problem : undefined;
  const indexOf = (tool: Tool) =>
    manifest.tools.findIndex(({ id, version }) => id === tool.id && version === tool.version);
  const undeclared = tools.find((tool) => indexOf(tool) < 0);
  if (undeclared) return `it contains ${formatToolVersion(undeclared)}, which its manifest does not declare`;
  return tools.some((tool) => indexOf(tool) === 0) ? undefined : (problem ?? 'it does not contain its tool');
}

/**
 * Returns the local tools that `tool` would shadow. Requests may omit the version, or use a Tool Shed tool's short id.
 */
function findShadowedTools(tool: Tool, toolbox: Pick<Toolbox, 'tool'>): Tool[] {
  const exact = toolbox.tool(tool.id, tool.version);
  if (exact) return computeNodeSpecificToolDigest(exact) === computeNodeSpecificToolDigest(tool) ? [] : [exact];
  const usual = toolbox.tool(shortToolId(tool.id));
  if (usual === undefined) return [];
  if (tool.repository)
    return usual.repository && stripToolIdVersion(usual.id) !== stripToolIdVersion(tool.id) ? [usual] : [];
  return usual.repository || compareToolVersions(tool.version, usual.version) >= 0 ? [usual] : [];
}
