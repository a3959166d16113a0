/** Looks up the build tag of a BioContainers image in the registry, and downloads the image for the container engine. */
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { getBareHostname } from '../../remote/allowed-hosts.js';
import { fetchText } from '../../remote/text.js';
import { runEnginePull } from './engine-images.js';
import type { ContainerImagePolicy } from './image-choice.js';
import {
  BIOCONTAINERS_PREFIX,
  type BioContainersImageQuery,
  ContainerImageTagIndex,
  formatImageQuery,
} from './image-names.js';
import { hasImageStore } from './requirement-engine.js';

export interface ImagePullerOptions extends Pick<ContainerImagePolicy, 'engine' | 'folder'> {
  /** The origin of the registry's API. */
  registry: string;
  /** The engine's variables, including PATH. */
  environment: Readonly<Record<string, string>>;
}

const [REGISTRY_HOST, NAMESPACE] = BIOCONTAINERS_PREFIX.split('/');
export const BIOCONTAINERS_REGISTRY = `https://${REGISTRY_HOST}`;
const LOOKUP_TIMEOUT_MS = 120_000;
const PAGES_MAX = 50;
const PAGE_BYTES_MAX = 4 * 2 ** 20;
const tagPageSchema = z.object({ tags: z.array(z.object({ name: z.string() })), has_additional: z.boolean() });

export class ImagePuller {
  constructor(
    private readonly deps: { clock: Clock },
    private readonly options: ImagePullerOptions,
  ) {}

  /**
   * Downloads the highest build of the wanted version, and returns its full name.
   * @throws A plain `Error` worded for the operator
   */
  async pull(wanted: BioContainersImageQuery, signal: AbortSignal): Promise<string> {
    const { engine, folder = '', environment } = this.options;
    const name = await runWithTimeout(this.deps.clock, LOOKUP_TIMEOUT_MS, signal, (limit) => this.find(wanted, limit));
    if (name === undefined) throw new Error(`BioContainers has no image ${formatImageQuery(wanted)}.`);
    const image = BIOCONTAINERS_PREFIX + name;
    if (hasImageStore(engine)) {
      await runEnginePull(engine, [image], environment, signal);
      return image;
    }
    // The listing of the folder ignores this name, so that no job gets half an image.
    const partial = join(folder, `${name}.part`);
    try {
      await runEnginePull(engine, ['--force', partial, `docker://${image}`], environment, signal);
      await rename(partial, join(folder, name));
    } finally {
      await rm(partial, { force: true });
    }
    return image;
  }

  private async find(wanted: BioContainersImageQuery, signal: AbortSignal): Promise<string | undefined> {
    const { registry } = this.options;
    const options = { privateHosts: [getBareHostname(new URL(registry))], bytesMax: PAGE_BYTES_MAX, signal };
    const tags = `${registry}/api/v1/repository/${NAMESPACE}/${encodeURIComponent(wanted.repository)}/tag/`;
    const index = new ContainerImageTagIndex();
    for (let page = 1; page <= PAGES_MAX; page++) {
      const url = `${tags}?onlyActiveTags=true&limit=100&page=${page}`;
      const { data } = tagPageSchema.safeParse(JSON.parse(await fetchText(this.deps, { url }, options)));
      if (data === undefined) throw new Error('The registry did not return a list of tags.');
      for (const { name } of data.tags) index.add(`${wanted.repository}:${name}`);
      if (!data.has_additional) break;
    }
    return index.best(wanted);
  }
}
