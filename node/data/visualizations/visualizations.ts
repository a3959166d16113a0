/**
 * This folder implements visualisation plugins and saved visualisations. This file is the registry of the plugins
 * installed on this node. Missing plugins are downloaded in the background, with increasing delays after failures, and
 * are not offered until installed.
 */

import { readFile } from 'node:fs/promises';
import { dirname, join, normalize } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import {
  type FetchVisualizationsOptions,
  fetchVisualizations,
  folderOfVisualization,
  getVisualizationsCacheFolder,
  isVisualizationDownloaded,
  type PinnedVisualizationPackage,
  VISUALIZATION_ASSETS,
} from '../../remote/assets/visualization-assets.js';
import { canPluginShowDatatype, parsePluginXml, type VisualizationPlugin } from './plugin-xml.js';

export interface VisualizationPluginsDeps {
  clock: Clock;
  log: Logger;
  /** Downloads the missing plugins. Tests override this. */
  fetch?: (options: FetchVisualizationsOptions) => Promise<{ fetched: number }>;
}

export interface VisualizationPluginsOptions {
  /** Folders to search for plugins, in order of preference. Downloads go to the first writable one. */
  folders: readonly string[];
  /** The plugin versions to offer. Defaults to all that are known to work. */
  pins?: readonly PinnedVisualizationPackage[];
}

interface InstalledPlugin {
  plugin: VisualizationPlugin;
  /** Path of the plugin's `static/` folder. */
  files: string;
  logo: string | null;
}

const RETRY = { firstMs: 30_000, mostMs: 3_600_000 };
/** Datatypes that a plugin declares but cannot display, as tested with the pinned versions. */
const UNSUPPORTED_DATATYPES: Readonly<Record<string, readonly string[]>> = {
  // The IGV library has no BCF reader.
  igv: ['bcf'],
  // The Mol* plugin rejects `cml`, and `top` is a topology without atom coordinates.
  molstar: ['cml', 'top'],
  // Chromium and Firefox cannot decode TIFF, and the plugin does not request a DZI image's tiles.
  openseadragon: ['tiff', 'dzi'],
};
const LOGOS = ['logo.png', 'logo.svg'];

export class VisualizationPlugins implements LifecycleService {
  private offered: ReadonlyMap<string, InstalledPlugin> = new Map();
  private readonly background: BackgroundTasks;
  private readonly pins: readonly PinnedVisualizationPackage[];
  private failedDownloads = 0;

  constructor(
    private readonly deps: VisualizationPluginsDeps,
    private readonly options: VisualizationPluginsOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.pins = options.pins ?? VISUALIZATION_ASSETS;
  }

  /** Loads the installed plugins, and starts downloading missing ones without waiting for them. */
  async start(): Promise<void> {
    await this.loadPlugins();
    if (this.offered.size < this.pins.length) {
      this.background.repeat('fetch visualisations', {
        clock: this.deps.clock,
        pass: (signal) => this.fetchMissing(signal),
      });
    }
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** Lists the plugins that are not hidden, sorted by title. */
  list(): VisualizationPlugin[] {
    return [...this.offered.values()].map(({ plugin }) => plugin).filter(({ hidden }) => !hidden);
  }

  /** Lists the plugins that can show this datatype. */
  for(extension: string): VisualizationPlugin[] {
    return this.list().filter((plugin) => canPluginShowDatatype(plugin, extension));
  }

  get(name: string): VisualizationPlugin | undefined {
    return this.offered.get(name)?.plugin;
  }

  /** Returns the folder with a plugin's static files. */
  files(name: string): string | undefined {
    return this.offered.get(name)?.files;
  }

  /** Returns the file name of a plugin's logo, if it has one. */
  logo(name: string): string | null {
    return this.offered.get(name)?.logo ?? null;
  }

  private async fetchMissing(signal: AbortSignal): Promise<NextPass> {
    try {
      await this.fetchOnce(signal);
    } catch (error) {
      // A node without internet access is healthy, so this is not counted as a failing task.
      signal.throwIfAborted();
      const retryMs = getExponentialDelayMs(this.failedDownloads++, RETRY);
      this.deps.log.warn(
        { reason: describeError(error), retryMs },
        'failed to download visualisation plugins; will retry',
      );
      return retryMs;
    }
    await this.loadPlugins();
    this.deps.log.info({ offered: this.offered.size }, 'visualisations are ready');
    return 'done';
  }

  private async fetchOnce(signal: AbortSignal): Promise<void> {
    const fetch = this.deps.fetch ?? fetchVisualizations;
    let unwritable: unknown;
    for (const folder of this.options.folders) {
      try {
        await fetch({ folder, signal, pins: this.pins });
        return;
      } catch (error) {
        if (!isDomainError(error, 'visualizations/unwritable')) throw error;
        unwritable = error;
      }
    }
    throw unwritable;
  }

  private async loadPlugins(): Promise<void> {
    const found = new Map<string, InstalledPlugin>();
    for (const pin of this.pins) {
      const one = await this.read(pin);
      if (one !== undefined) found.set(pin.id, one);
    }
    const whole = [...found].filter(([, one]) => hasEntry(one, found));
    whole.sort(([, a], [, b]) => (a.plugin.title < b.plugin.title ? -1 : 1));
    this.offered = new Map(whole);
  }

  private async read(pin: PinnedVisualizationPackage): Promise<InstalledPlugin | undefined> {
    for (const folder of this.options.folders) {
      if (!(await isVisualizationDownloaded(folder, pin))) continue;
      const files = join(folderOfVisualization(folder, pin), 'static');
      const file = join(files, `${pin.id}.xml`);
      try {
        const plugin = parsePluginXml(pin.id, await readFile(file, 'utf8'), file, UNSUPPORTED_DATATYPES[pin.id]);
        return plugin && { plugin, files, logo: await logoIn(files) };
      } catch (error) {
        this.deps.log.warn({ file, reason: describeError(error) }, 'failed to load a visualisation plugin');
      }
    }
    return undefined;
  }
}

/**
 * Returns the default plugin folders: the package's, filled by `npm ci` and shared by all local nodes, then one in the
 * data folder.
 */
export function getVisualizationFolders(dataFolder: string): string[] {
  return [getVisualizationsCacheFolder(), join(dataFolder, 'visualizations')];
}

/** Whether a plugin's entry script is installed. Some plugins have only a form, and use another plugin's script. */
function hasEntry({ plugin }: InstalledPlugin, found: ReadonlyMap<string, InstalledPlugin>): boolean {
  const { src } = plugin.entry;
  if (src === undefined) return false;
  const owner = dirname(normalize(join(plugin.name, 'static', src))).split('/')[0];
  return owner !== undefined && found.has(owner);
}

async function logoIn(files: string): Promise<string | null> {
  for (const name of LOGOS) {
    const exists = await readFile(join(files, name)).then(
      () => true,
      () => false,
    );
    if (exists) return name;
  }
  return null;
}
