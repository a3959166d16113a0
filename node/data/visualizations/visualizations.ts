/**
 * The visualisations that this node offers: those that are on its disk. What is missing is fetched in the background,
 * less and less often when that fails; until then, and for what a registry does not have, nothing is offered.
 */
import { readFile } from 'node:fs/promises';
import { dirname, join, normalize } from 'node:path';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import {
  type FetchVisualizationsOptions,
  fetchVisualizations,
  folderOfVisualization,
  hasVisualization,
  VISUALIZATION_ASSETS,
  type VisualizationPin,
  visualizationsFolder,
} from '../../remote/assets/visualization-assets.js';
import { type Plugin, readPlugin, shows } from './plugin-xml.js';

export interface VisualizationsDeps {
  clock: Clock;
  log: Logger;
  /** Tests hand in their own. */
  fetch?: (options: FetchVisualizationsOptions) => Promise<{ fetched: number }>;
}

export interface VisualizationsOptions {
  /** Where copies may be, best first; the first that can be written takes what is fetched. */
  folders: readonly string[];
  /** By default all that are known to work. */
  pins?: readonly VisualizationPin[];
}

interface Offered {
  plugin: Plugin;
  /** Its `static/`. */
  files: string;
  logo: string | null;
}

const RETRY = { firstMs: 30_000, mostMs: 3_600_000 };
/** Datatypes that a visualisation names and then shows nothing of; tried with these versions. */
const NOT_SHOWN: Readonly<Record<string, readonly string[]>> = {
  // Its library has no reader for it.
  igv: ['bcf'],
  // Its own script refuses the first; the second is a topology, which has no places of atoms.
  molstar: ['cml', 'top'],
  // Chromium and Firefox cannot decode the first, and the tiles of the second are not asked for.
  openseadragon: ['tiff', 'dzi'],
};
const LOGOS = ['logo.png', 'logo.svg'];

export class Visualizations implements Part {
  private offered: ReadonlyMap<string, Offered> = new Map();
  private readonly background: Background;
  private readonly pins: readonly VisualizationPin[];

  constructor(
    private readonly deps: VisualizationsDeps,
    private readonly options: VisualizationsOptions,
  ) {
    this.background = new Background({ log: deps.log });
    this.pins = options.pins ?? VISUALIZATION_ASSETS;
  }

  /** Waits for no fetching. */
  async start(): Promise<void> {
    await this.look();
    if (this.offered.size < this.pins.length) {
      this.background.run('fetch visualisations', (signal) => this.fetchUntilThere(signal));
    }
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** By title. */
  list(): Plugin[] {
    return [...this.offered.values()].map(({ plugin }) => plugin).filter(({ hidden }) => !hidden);
  }

  /** What can show data of this datatype. */
  for(extension: string): Plugin[] {
    return this.list().filter((plugin) => shows(plugin, extension));
  }

  get(name: string): Plugin | undefined {
    return this.offered.get(name)?.plugin;
  }

  /** The folder of its files, for whoever serves them. */
  files(name: string): string | undefined {
    return this.offered.get(name)?.files;
  }

  /** Name of the file with its picture. */
  logo(name: string): string | null {
    return this.offered.get(name)?.logo ?? null;
  }

  private async fetchUntilThere(signal: AbortSignal): Promise<void> {
    for (let failures = 0; ; failures++) {
      try {
        await this.fetchOnce(signal);
        await this.look();
        this.deps.log.info({ offered: this.offered.size }, 'visualisations are ready');
        return;
      } catch (error) {
        signal.throwIfAborted();
        const retryMs = pauseAfter(failures, RETRY);
        this.deps.log.warn({ reason: describeError(error), retryMs }, 'visualisations could not be fetched');
        await sleep(this.deps.clock, retryMs, signal);
      }
    }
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

  private async look(): Promise<void> {
    const found = new Map<string, Offered>();
    for (const pin of this.pins) {
      const one = await this.read(pin);
      if (one !== undefined) found.set(pin.id, one);
    }
    const whole = [...found].filter(([, one]) => hasEntry(one, found));
    whole.sort(([, a], [, b]) => (a.plugin.title < b.plugin.title ? -1 : 1));
    this.offered = new Map(whole);
  }

  private async read(pin: VisualizationPin): Promise<Offered | undefined> {
    for (const folder of this.options.folders) {
      if (!(await hasVisualization(folder, pin))) continue;
      const files = join(folderOfVisualization(folder, pin), 'static');
      const file = join(files, `${pin.id}.xml`);
      try {
        const plugin = readPlugin(pin.id, await readFile(file, 'utf8'), file, NOT_SHOWN[pin.id]);
        return plugin && { plugin, files, logo: await logoIn(files) };
      } catch (error) {
        this.deps.log.warn({ file, reason: describeError(error) }, 'a visualisation cannot be used');
      }
    }
    return undefined;
  }
}

/** The package's copies, which `npm ci` fetched and every node of this machine shares; else some in the data folder. */
export function ownVisualizationFolders(dataFolder: string): string[] {
  return [visualizationsFolder(), join(dataFolder, 'visualizations')];
}

/** Some are a form alone, and run the script of another: that must be there, too. */
function hasEntry({ plugin }: Offered, found: ReadonlyMap<string, Offered>): boolean {
  const { src } = plugin.entry;
  if (src === undefined) return false;
  const owner = dirname(normalize(join(plugin.name, 'static', src))).split('/')[0];
  return owner !== undefined && found.has(owner);
}

async function logoIn(files: string): Promise<string | null> {
  for (const name of LOGOS) {
    const there = await readFile(join(files, name)).then(
      () => true,
      () => false,
    );
    if (there) return name;
  }
  return null;
}
