/**
 * The inventory of this machine's container images and conda environments. It is loaded at startup, before any job, and
 * refreshed in the background: a folder when its modification time changes, an engine every minute. Jobs and requests
 * never trigger a listing. Folders are polled, because network file systems do not support watching.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, sleep, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { INCOMPLETE_CONDA_MARKER_SUFFIX } from './conda.js';
import { listEngineImages } from './engine-images.js';
import { BIOCONTAINERS_PREFIX, ContainerImageTagIndex } from './image-names.js';
import { CachedImageOrCondaEnvListing, type ImageOrCondaEnvListingSource } from './listing.js';
import { hasImageStore } from './requirement-engine.js';
import type { InstalledImagesAndCondaEnvs, ToolDependencyResolverOptions } from './requirements.js';

export interface ImageAndCondaEnvInventoryDeps {
  clock: Clock;
  log: Logger;
  /** File system access. Defaults to the real file system. */
  disk?: {
    stat(folder: string): Promise<{ mtimeMs: number; ino: number }>;
    readdir(folder: string): Promise<string[]>;
  };
}

const FOLDER_EVERY_MS = 5000;
const ENGINE_EVERY_MS = 60_000;
/**
 * Minimum age of a folder's modification time before it is trusted: timestamps are too coarse to show a second change.
 */
const SETTLED_MS = 2000;
const NAMES_MAX = 1_000_000;
const NAMES_PER_BATCH = 2000;

export class ImageAndCondaEnvInventory implements InstalledImagesAndCondaEnvs {
  private readonly folder: CachedImageOrCondaEnvListing<ContainerImageTagIndex> | undefined;
  private readonly engine: CachedImageOrCondaEnvListing<ContainerImageTagIndex> | undefined;
  private readonly conda: CachedImageOrCondaEnvListing<Set<string>> | undefined;
  private readonly readOnlyConda: CachedImageOrCondaEnvListing<Set<string>>[];
  private readonly background: BackgroundTasks;
  private started: Promise<void> | undefined;

  constructor(
    private readonly deps: ImageAndCondaEnvInventoryDeps,
    {
      path,
      container,
      conda,
      readOnlyConda = [],
      isCondaOptional = false,
      engineEnvironment,
    }: ToolDependencyResolverOptions,
  ) {
    this.background = new BackgroundTasks(deps);
    if (container?.folder !== undefined) {
      this.folder = new CachedImageOrCondaEnvListing(
        deps,
        folderSource(deps, container.folder, () => new ContainerImageTagIndex()),
      );
    }
    if (conda)
      this.conda = new CachedImageOrCondaEnvListing(deps, {
        ...folderSource(deps, join(conda, 'envs'), () => new Set<string>()),
        isOptional: isCondaOptional,
      });
    this.readOnlyConda = readOnlyConda.map(
      (one) =>
        new CachedImageOrCondaEnvListing(
          deps,
          folderSource(deps, join(one, 'envs'), () => new Set<string>()),
        ),
    );
    const engine = container?.engine;
    if (engine !== undefined && hasImageStore(engine)) {
      this.engine = new CachedImageOrCondaEnvListing(deps, engineSource(engine, { ...engineEnvironment, PATH: path }));
    }
  }

  get inFolder(): ContainerImageTagIndex | undefined {
    return this.folder?.value;
  }

  get inEngine(): ContainerImageTagIndex | undefined {
    return this.engine?.value;
  }

  get environments(): ReadonlySet<string> | undefined {
    return this.conda?.value;
  }

  findReadOnlyEnvironment(name: string): string | undefined {
    const listing = this.readOnlyConda.find(({ value }) => value?.has(name));
    return listing && join(listing.source.what, name);
  }

  /** Lists the folders of the complete conda environments, in all installations. */
  listEnvironmentFolders(): string[] {
    return [this.conda, ...this.readOnlyConda].flatMap((listing) =>
      [...(listing?.value ?? [])]
        .filter((name) => !listing?.value?.has(name + INCOMPLETE_CONDA_MARKER_SUFFIX))
        .map((name) => join(listing?.source.what ?? '', name)),
    );
  }

  get problems(): string[] {
    return this.listings().flatMap(({ problem }) => problem ?? []);
  }

  /** Lists this machine's container images and conda environments once, without starting background polling. */
  async look(): Promise<void> {
    await Promise.all(this.listings().map((one) => one.look(this.background.signal)));
  }

  start(): Promise<void> {
    this.started ??= this.look().then(() => {
      for (const one of this.listings()) this.poll(one);
    });
    return this.started;
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private poll(listing: CachedImageOrCondaEnvListing<unknown>): void {
    const { clock } = this.deps;
    this.background.repeat('list programs', {
      clock,
      pass: async (signal, { failures }) => {
        if (failures === 0) await sleep(clock, listing.source.everyMs, signal);
        await listing.look(signal);
        return 'again' as const;
      },
    });
  }

  private listings(): CachedImageOrCondaEnvListing<unknown>[] {
    return [this.folder, this.engine, this.conda, ...this.readOnlyConda].filter((one) => one !== undefined);
  }
}

interface Names {
  add(name: string): unknown;
}

/** Creates a listing source for a folder. Reads only names, because entry types would cost a file system call each. */
function folderSource<T extends Names>(
  deps: ImageAndCondaEnvInventoryDeps,
  folder: string,
  empty: () => T,
): ImageOrCondaEnvListingSource<T> {
  const { clock, disk = { stat, readdir } } = deps;
  return {
    what: folder,
    everyMs: FOLDER_EVERY_MS,
    async stamp() {
      const { mtimeMs, ino } = await disk.stat(folder);
      return Math.abs(clock.now() - mtimeMs) < SETTLED_MS ? undefined : `${mtimeMs} ${ino}`;
    },
    read: async (signal) => addInBatches(empty(), await disk.readdir(folder), signal),
  };
}

function engineSource(
  engine: 'podman' | 'docker',
  environment: Record<string, string>,
): ImageOrCondaEnvListingSource<ContainerImageTagIndex> {
  return {
    what: `The images of ${engine}`,
    everyMs: ENGINE_EVERY_MS,
    stamp: async () => undefined,
    async read(signal) {
      const ours = (await listEngineImages(engine, environment, signal)).filter((name) =>
        name.startsWith(BIOCONTAINERS_PREFIX),
      );
      const names = ours.map((name) => name.slice(BIOCONTAINERS_PREFIX.length));
      return addInBatches(new ContainerImageTagIndex(), names, signal);
    },
  };
}

async function addInBatches<T extends Names>(into: T, names: readonly string[], signal: AbortSignal): Promise<T> {
  if (names.length > NAMES_MAX) throw new Error(`it has ${names.length} entries; the limit is ${NAMES_MAX}`);
  for (let at = 0; at < names.length; at += NAMES_PER_BATCH) {
    await yieldToEventLoop();
    signal.throwIfAborted();
    for (const name of names.slice(at, at + NAMES_PER_BATCH)) into.add(name);
  }
  return into;
}
