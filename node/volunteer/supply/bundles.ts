/** Installs the sponsor's copy of a tool or of a data table row, in place of any other copy. */
import type { SuppliedItemRef, VolunteerBundleResponse } from '../../../protocol/calls/volunteer-supply.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import type { ToolOrDataBundleSummary } from '../../../protocol/trust/bundle.js';
import { adoptTableColumns, hasOtherColumns } from '../../network/bundles/data-target.js';
import type { ToolAndDataBundleStore } from '../../network/bundles/held.js';
import type { ToolOrDataBundleInstaller } from '../../network/bundles/installer.js';
import type { NodeToolboxAndDataTables } from '../../network/bundles/local-tools.js';
import type { ToolOrDataBundleManifest } from '../../network/bundles/manifest.js';
import { bundleCliNameFormatters } from '../../network/bundles/names.js';
import { hasToolDigest } from '../../toolbox/tool-digest.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import type { SupplyShelf } from './shelf.js';

export interface BundleSupplyDeps {
  local: NodeToolboxAndDataTables;
  held: Pick<ToolAndDataBundleStore, 'all' | 'get'>;
  installer: Pick<ToolOrDataBundleInstaller, 'install' | 'folderOf'>;
  shelf: Pick<SupplyShelf, 'withBundle' | 'remove' | 'listBundles'>;
  sponsor: {
    peer: string;
    requestBundle(item: SuppliedItemRef, signal: AbortSignal): Promise<VolunteerBundleResponse>;
  };
  say(line: string): void;
}

type ToolName = { id: string; version: string };

/** The sponsor's connection is authenticated and the volunteer passes nothing on, so its bundles need no signature. */
const UNSIGNED = { institution: 'the sponsor', signed: { statement: '', credential: '' } };

export class BundleSupply {
  constructor(private readonly deps: BundleSupplyDeps) {}

  hasTool({ id, version, digest }: ToolName & { digest: string }): boolean {
    const tool = this.deps.local.toolbox.tool(id, version);
    return tool !== undefined && hasToolDigest(tool, digest);
  }

  /** Returns the id of the bundle from which the toolbox has a tool. */
  findToolBundle({ id, version }: ToolName): string | undefined {
    const { local, held, installer } = this.deps;
    const tool = local.toolbox.tool(id, version);
    if (tool === undefined || tool.bundled) return undefined;
    return held.all().find(({ installed }) => installed && !isOutsideFolder(installer.folderOf(installed), tool.file))
      ?.id;
  }

  findDataBundle({ table, key }: { table: string; key: string }): string | undefined {
    const wanted = bundleCliNameFormatters.data(table, key);
    return this.deps.held.all().find(({ name }) => name === wanted)?.id;
  }

  /** Resolves once the volunteer has the item with its digest. */
  async install(item: SuppliedItemRef, signal: AbortSignal): Promise<void> {
    if (await this.has(item, signal)) return;
    const response = await this.waitForBundle(item, signal);
    if (response.state === 'unavailable') throw new Error(`It is not available, because ${response.reason}.`);
    if (item.kind === 'tool') await this.removeTool(item);
    if (response.state === 'ready') await this.installBundle(response.bundle, signal);
    if (await this.has(item, signal)) return;
    if (response.state === 'built-in')
      throw new Error(
        "It is part of galaxy-node, and differs in the sponsor's release. Install that release to run it.",
      );
    const hint = " The tool's scripts and data must be under 32 MiB, and it may need the sponsor's release.";
    throw new Error(`The copy differs from the sponsor's.${item.kind === 'tool' ? hint : ''}`);
  }

  private async has(item: SuppliedItemRef, signal: AbortSignal): Promise<boolean> {
    if (item.kind === 'tool') return this.hasTool(item);
    return (await raceWithAbortSignal(this.deps.local.capabilities.references.digestOf(item), signal)) === item.digest;
  }

  private async waitForBundle(item: SuppliedItemRef, signal: AbortSignal) {
    for (;;) {
      const response = await this.deps.sponsor.requestBundle(item, signal);
      if (response.state !== 'preparing') return response;
    }
  }

  private async installBundle(bundle: ToolOrDataBundleSummary, signal: AbortSignal): Promise<void> {
    const { installer, shelf, held, sponsor, say } = this.deps;
    // A complete copy with the same id must be damaged. A partial one is kept, so that its download resumes.
    for (const { id, name } of shelf.listBundles())
      if (name === bundle.name && (id !== bundle.id || held.get(id))) await this.remove(id);
    let tools: readonly ToolName[] = [];
    const clearWay = async (manifest: ToolOrDataBundleManifest) => {
      if (manifest.kind === 'tool') tools = manifest.tools;
      if (manifest.kind !== 'data' || !hasOtherColumns(this.deps.local, manifest)) return;
      for (const { id, installed } of held.all()) if (installed?.data?.table === manifest.table) await this.remove(id);
      adoptTableColumns(this.deps.local, manifest);
    };
    const install = () =>
      installer.install({
        bundle: { ...bundle, ...UNSIGNED, publisher: sponsor.peer },
        sources: [{ peer: sponsor.peer }],
        ...{ allowCode: true, allowShadowing: true, programs: false, mirror: { clearWay } },
        onProgress: () => {},
        signal,
      });
    await shelf.withBundle(bundle, async () => {
      say(`Fetching ${bundle.name} (${formatBytes(bundle.bytes)}) from the sponsor.`);
      await install().catch(async (error: unknown) => {
        // The bundle contains the wrappers that its tool imports, and the volunteer has older copies of them.
        if (!isDomainError(error, 'bundle/conflict') || tools.length < 2) throw error;
        for (const tool of tools) await this.removeTool(tool);
        await install();
      });
    });
    say(`Installed ${bundle.name}.`);
  }

  /** Removes every bundle with the tool. Several can contain it, of which the toolbox shows one. */
  private async removeTool(tool: ToolName): Promise<void> {
    for (let id = this.findToolBundle(tool); id !== undefined; id = this.findToolBundle(tool)) await this.remove(id);
  }

  private async remove(id: string): Promise<void> {
    if (!(await this.deps.shelf.remove(id))) throw new Error('A job still uses the previous copy.');
  }
}
