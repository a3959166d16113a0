/**
 * Installs and removes bundles. An installed bundle is an ordinary tool folder, Tool Shed revision or table line, and
 * it appears by one rename. Its record is written first, so the next start can complete or undo what a crash
 * interrupted.
 */

import { existsSync } from 'node:fs';
import { readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import type { BlobSourcePeer } from '../../../protocol/blobs/fetch.js';
import { TOOL_AND_DATA_STAGING_FOLDERS } from '../../../protocol/ops/backup/layout.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import {
  type PublishedToolOrDataBundle,
  type ToolOrDataBundleSummary,
  toolOrDataBundleSummarySchema,
} from '../../../protocol/trust/bundle.js';
import { readPackageList } from '../../toolbox/requirements/package-list.js';
import type { ProgramRequest } from '../../toolbox/requirements/program-installer.js';
import { getShedRevisionFilesFolder, InstalledShedRepositoryStore } from '../../toolbox/shed/installed.js';
import { installShedDataTables } from '../../toolbox/shed/repository-tables.js';
import type { Tool } from '../../toolbox/tool.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { formatToolVersion, stageToolCodeBundle } from './code-target.js';
import {
  commitDataTableLines,
  hasBundleReferenceData,
  hasDataTableLines,
  prepareDataTableLines,
  removeDataTableLines,
} from './data-target.js';
import { ToolOrDataBundleDownload, type ToolOrDataBundleDownloadDeps } from './download.js';
import { toolOrDataBundleErrors } from './errors.js';
import type {
  BundleFileWithChunkHashes,
  DataTableLines,
  StoredToolOrDataBundle,
  ToolAndDataBundleStore,
} from './held.js';
import type { NodeToolboxAndDataTables } from './local-tools.js';
import {
  type DataBundleManifest,
  parseBundleManifest,
  type ToolCodeBundleManifest,
  type ToolOrDataBundleManifest,
} from './manifest.js';
import { bundleCliNameFormatters, shortenToolOrDataBundleId } from './names.js';

/** An unfinished download that nobody resumes is deleted after this time. */
const STAGING_MS = 7 * 24 * 3_600_000;
const PERMANENT_ERROR_CODES = [
  'bundle/invalid',
  'bundle/conflict',
  'bundle/shadows',
  'bundle/changed',
  'bundle/too-many',
];

export type BundleInstallProgressListener = (progress: { name: string; doneBytes: number; totalBytes: number }) => void;

export interface ToolOrDataBundleInstallRequest {
  bundle: PublishedToolOrDataBundle;
  sources: readonly BlobSourcePeer[];
  allowCode: boolean;
  allowShadowing: boolean;
  /** Whether to create the conda environments for the bundle's tools. */
  programs: boolean;
  /** The institution whose subscription triggered the installation. */
  subscription?: string;
  /**
   * Set on a volunteer, which mirrors its sponsor: a tool may override a local one, and brings no sample rows.
   * `clearWay` is called before any file is fetched, to remove what the bundle replaces.
   */
  mirror?: { clearWay(manifest: ToolOrDataBundleManifest): Promise<void> };
  onProgress: BundleInstallProgressListener;
  signal: AbortSignal;
}

export interface ToolOrDataBundleInstallResult {
  /** The outcome of the installation. `present` means that the node already had the same content. */
  state: 'installed' | 'present';
  notes: string[];
}

export interface ToolOrDataBundleInstallerDeps extends ToolOrDataBundleDownloadDeps {
  held: ToolAndDataBundleStore;
  local: NodeToolboxAndDataTables;
  /**
   * Reports this node's current tools and reference data to the network. Resolves even if the report cannot be sent.
   */
  advertise(signal: AbortSignal): Promise<unknown>;
}

interface FetchedBundle extends ToolOrDataBundleInstallRequest {
  json: string;
  staged: string;
  fetchFiles(): Promise<BundleFileWithChunkHashes[]>;
}

const PRESENT: ToolOrDataBundleInstallResult = { state: 'present', notes: [] };

/** Whether an installation error is permanent, so that a retry would fail in the same way. */
export const isPermanentBundleInstallError = (error: unknown) =>
  isDomainError(error) && PERMANENT_ERROR_CODES.includes(error.code);

export class ToolOrDataBundleInstaller implements LifecycleService {
  private readonly bundleMutex = new KeyedMutex();
  /** Serialises code installations, so that two bundles with the same tool cannot both pass the conflict check. */
  private readonly toolboxMutex = new Semaphore(1);

  constructor(
    private readonly deps: ToolOrDataBundleInstallerDeps,
    private readonly options: { dataFolder: string; minFreeBytes: number },
  ) {}

  async start(): Promise<void> {
    const { held, log } = this.deps;
    for (const bundle of held.all().filter(({ state }) => state !== 'ready')) {
      const isComplete = bundle.state === 'installing' && this.isInPlace(bundle);
      const settled = isComplete
        ? held.update({ ...bundle, state: 'ready' }).then(() => this.discard(bundle))
        : this.uninstall(bundle, bundle.state === 'removing');
      await settled.catch((err: unknown) =>
        log.error({ bundle: bundle.id, err }, 'failed to recover an interrupted bundle installation or removal'),
      );
    }
    await this.discardAbandoned();
  }

  /**
   * Fetches and installs a bundle, unless the node already has it.
   * @throws `bundle/…`, `blobs/unavailable`
   */
  install(request: ToolOrDataBundleInstallRequest): Promise<ToolOrDataBundleInstallResult> {
    const { bundle, signal } = request;
    const { name, institution } = bundle;
    return this.bundleMutex.take(bundle.id, async () => {
      signal.throwIfAborted();
      const known = this.deps.held.get(bundle.id);
      if (known) {
        const reason = await this.problemOf(known);
        if (reason !== undefined) throw toolOrDataBundleErrors('changed', { name, reason });
        const { installed } = known;
        const isOwn = ({ file }: Tool) => installed !== undefined && !isOutsideFolder(this.folderOf(installed), file);
        const tools = request.programs ? this.deps.local.toolbox.tools().filter(isOwn) : [];
        return { ...PRESENT, notes: await this.installPrograms({ tools }, signal) };
      }
      if (bundle.isCode && !request.allowCode) throw toolOrDataBundleErrors('consent', { name, institution });
      try {
        const done = await this.fetchAndInstall(request);
        await this.discard(bundle);
        await this.deps.advertise(signal);
        this.deps.log.info({ bundle: bundle.id, name, institution, ...done }, 'bundle installation completed');
        return done;
      } catch (error) {
        if (isPermanentBundleInstallError(error)) await this.discard(bundle);
        throw error;
      }
    });
  }

  /** Uninstalls a bundle. A bundle that this node published is only withdrawn, and its files are retained. */
  remove(id: string): Promise<void> {
    return this.bundleMutex.take(id, async () => {
      const bundle = this.deps.held.get(id);
      if (bundle === undefined) return;
      await this.deps.held.update({ ...bundle, state: 'removing' });
      await this.uninstall(bundle, true);
      await this.discard(bundle);
    });
  }

  /** Deletes a bundle's partial download, after any operation in progress on the bundle has finished. */
  abandon(bundle: ToolOrDataBundleSummary): Promise<void> {
    return this.bundleMutex.take(bundle.id, () => this.discard(bundle));
  }

  /** Returns why a local bundle is no longer usable as published, or undefined if it is intact. */
  async problemOf(bundle: StoredToolOrDataBundle): Promise<string | undefined> {
    if (bundle.state !== 'ready') return `it is still ${bundle.state}`;
    return this.isInPlace(bundle) ? this.deps.held.problemOf(bundle) : 'its folder or its table line was removed';
  }

  private async fetchAndInstall(request: ToolOrDataBundleInstallRequest): Promise<ToolOrDataBundleInstallResult> {
    const { bundle, sources, signal, onProgress } = request;
    const folder = this.getStagingFolder(bundle);
    const download = new ToolOrDataBundleDownload(this.deps, {
      bundle,
      sources,
      folder,
      minFreeBytes: this.options.minFreeBytes,
      signal,
    });
    const json = await download.manifest();
    const manifest = parseBundleManifest(json, bundle);
    await request.mirror?.clearWay(manifest);
    const staged = join(folder, 'staged');
    await rm(staged, { recursive: true, force: true });
    const progress = { name: bundle.name, doneBytes: 0, totalBytes: bundle.bytes };
    const fetchFiles = () =>
      download.files(manifest, getShedRevisionFilesFolder(staged), (bytes) => {
        progress.doneBytes += bytes;
        onProgress(progress);
      });
    const fetched = { ...request, json, staged, fetchFiles };
    return manifest.kind === 'data' ? this.installData(fetched, manifest) : this.installCode(fetched, manifest);
  }

  private async installData(
    fetched: FetchedBundle,
    manifest: DataBundleManifest,
  ): Promise<ToolOrDataBundleInstallResult> {
    const { local } = this.deps;
    const { bundle, signal } = fetched;
    if (await hasBundleReferenceData(local, manifest, signal)) return PRESENT;
    const files = await fetched.fetchFiles();
    // Check again, because the data table may have changed during a long download.
    if (await hasBundleReferenceData(local, manifest, signal)) return PRESENT;
    const to = join(local.tablesPlace.folder, 'bundles', bundle.id);
    const data = prepareDataTableLines(local, manifest, to);
    await this.commit(fetched, files, { from: getShedRevisionFilesFolder(fetched.staged), to, data }, () =>
      commitDataTableLines(local, manifest, data),
    );
    // Delete the staged hard links before computing the digest. Deleting them later would change the files' times and
    // force a second hashing.
    await this.discard(bundle);
    const { table, key } = manifest;
    const digest = await raceWithAbortSignal(local.capabilities.references.digestOf({ table, key }), signal);
    local.capabilities.refresh();
    const note =
      "The digest of the installed data differs from the publisher's, so jobs submitted on the publisher's node will not use it.";
    return { state: 'installed', notes: digest === manifest.digest ? [] : [note] };
  }

  private async installCode(
    fetched: FetchedBundle,
    manifest: ToolCodeBundleManifest,
  ): Promise<ToolOrDataBundleInstallResult> {
    const { local, clock } = this.deps;
    const { bundle, staged, signal } = fetched;
    const files = await fetched.fetchFiles();
    const code = await this.toolboxMutex.run(async () => {
      const terms = { staged, now: clock.now(), isMirror: fetched.mirror !== undefined };
      const code = await stageToolCodeBundle(local, bundle, manifest, terms);
      if (code.isPresent) return code;
      for (const tool of code.shadowed) {
        if (!fetched.allowShadowing && !this.isUpdateOf(tool, code.tools, bundle.institution)) {
          throw toolOrDataBundleErrors('shadows', { name: bundle.name, tool: formatToolVersion(tool) });
        }
        code.notes.push(`This bundle's tool may now take precedence over ${formatToolVersion(tool)}.`);
      }
      const origin =
        manifest.kind === 'repository'
          ? manifest.repository
          : { owner: 'bundle', name: shortenToolOrDataBundleId(bundle.id) };
      const paths = files.map(({ path }) => path);
      // A sample row may name any path, which a job could then read. A mirror takes rows only from data bundles.
      if (fetched.mirror === undefined) {
        code.notes.push(
          ...installShedDataTables(origin, getShedRevisionFilesFolder(staged), paths, local.tablesPlace).notes,
        );
      }
      await this.commit(fetched, files, code);
      await local.toolbox.reload();
      return code;
    });
    // Repeating an installation retries its programs.
    const listed = code.isPresent ? readPackageList(code.tools[0]?.file ?? staged, staged) : undefined;
    const programs = fetched.programs ? await this.installPrograms({ ...code, listed }, signal) : [];
    if (code.isPresent) return { ...PRESENT, notes: programs };
    const { tools, notes } = code;
    if (manifest.kind === 'tool' && tools.length > 1)
      notes.push(`The bundle contains ${tools.map(formatToolVersion).join(', ')}.`);
    notes.push(...new Set(programs));
    for (const tool of tools) {
      const lack = local.toolbox.lacks?.(tool);
      if (lack) notes.push(`${tool.id} cannot run yet: ${lack}`);
    }
    for (const need of manifest.kind === 'repository' ? manifest.repository.needs : []) {
      const revisions = await new InstalledShedRepositoryStore(local.toolsFolder).revisionsOf(need);
      if (revisions.length === 0)
        notes.push(`The bundle depends on ${bundleCliNameFormatters.repository(need)}, which is a separate bundle.`);
    }
    return { state: 'installed', notes };
  }

  /** Returns what the administrator must know about the programs. The staged tools' files have moved since they were loaded. */
  private async installPrograms(
    { tools, listed }: { tools: readonly Tool[] } & ProgramRequest,
    signal: AbortSignal,
  ): Promise<string[]> {
    const { local } = this.deps;
    if (tools.length === 0) return [];
    const installed = tools.flatMap(({ id, version }) => local.toolbox.tool(id, version) ?? []);
    return (await local.createPrograms(installed, signal, { listed })).flatMap(
      ({ packages, error, warning }) =>
        error ?? (warning ? `The environment for ${packages.join(', ')}: ${warning}` : []),
    );
  }

  /**
   * Whether `tools` has another version of `old`, and `old` came from the same institution. Such an update may always
   * override `old`.
   */
  private isUpdateOf(old: Tool, tools: readonly Tool[], institution: string): boolean {
    const providesOldTool = ({ installed, signatures }: StoredToolOrDataBundle) =>
      signatures[0]?.institution === institution && installed && !isOutsideFolder(this.folderOf(installed), old.file);
    return (
      tools.some(({ id, version }) => id === old.id && version !== old.version) &&
      this.deps.held.all().some(providesOldTool)
    );
  }

  private async commit(
    { bundle, json, staged, subscription, signal }: FetchedBundle,
    files: readonly BundleFileWithChunkHashes[],
    { from, to, data }: { from: string; to: string; data?: DataTableLines },
    reveal = () => {},
  ): Promise<void> {
    const { held } = this.deps;
    const { name, institution, publisher, signed } = bundle;
    signal.throwIfAborted();
    if (existsSync(to)) throw toolOrDataBundleErrors('conflict', { name, reason: `the folder ${to} already exists` });
    const installed = { folder: relative(this.options.dataFolder, to), data, subscription };
    const record = await held.add(
      {
        ...toolOrDataBundleSummarySchema.parse(bundle),
        state: 'installing',
        signatures: [{ institution, publisher, signed }],
        installed,
      },
      json,
      files.map((file) => ({ ...file, path: join(to, relative(from, getShedRevisionFilesFolder(staged)), file.path) })),
    );
    try {
      await createFoldersDurably(dirname(to));
      await rename(from, to);
      await fsyncPath(dirname(to));
      reveal();
    } catch (error) {
      // If the rename failed, any folder at `to` does not belong to this bundle and must not be deleted.
      await (existsSync(from) ? held.delete(record) : this.uninstall(record, false));
      throw error;
    }
    await held.update({ ...record, state: 'ready' });
  }

  /**
   * Deletes a bundle's installed files and record. `hasOwnLines` is false if its data table lines were never written.
   */
  private async uninstall(bundle: StoredToolOrDataBundle, hasOwnLines: boolean): Promise<void> {
    const { local, held } = this.deps;
    const { installed } = bundle;
    if (installed) {
      if (installed.data && hasOwnLines) removeDataTableLines(local, installed.data);
      const [folder, aside] = [this.folderOf(installed), join(this.getStagingFolder(bundle), 'removed')];
      // Rename before deleting, so that a crash cannot leave a wrapper without its scripts.
      if (existsSync(folder)) {
        await createFoldersDurably(dirname(aside));
        await rename(folder, aside);
        await fsyncPath(dirname(folder));
      }
      if (installed.data) local.capabilities.refresh();
      else await local.toolbox.reload();
      await rm(aside, { recursive: true, force: true });
    }
    await held.delete(bundle);
  }

  private isInPlace({ installed }: StoredToolOrDataBundle): boolean {
    if (installed === undefined) return true;
    return (
      existsSync(this.folderOf(installed)) && (!installed.data || hasDataTableLines(this.deps.local, installed.data))
    );
  }

  private async discardAbandoned(): Promise<void> {
    const roots = Object.values(TOOL_AND_DATA_STAGING_FOLDERS).map((folder) => join(this.options.dataFolder, folder));
    for (const root of roots.filter((one) => existsSync(one))) {
      for (const folder of (await readdir(root)).map((name) => join(root, name))) {
        const ageMs = this.deps.clock.now() - (await stat(folder)).mtimeMs;
        if (ageMs > STAGING_MS) await rm(folder, { recursive: true, force: true });
      }
    }
  }

  private discard(bundle: ToolOrDataBundleSummary): Promise<void> {
    return rm(this.getStagingFolder(bundle), { recursive: true, force: true });
  }

  /** Returns the absolute path of an installed bundle's folder. */
  folderOf({ folder }: { folder: string }): string {
    return join(this.options.dataFolder, folder);
  }

  private getStagingFolder({ id, name }: ToolOrDataBundleSummary): string {
    return join(this.options.dataFolder, TOOL_AND_DATA_STAGING_FOLDERS[name.startsWith('data:') ? 'data' : 'code'], id);
  }
}
