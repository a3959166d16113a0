/**
 * This folder implements interactive tours of the web client. This file loads the built-in tours and those in the
 * administrator's folder, where a file overrides the built-in tour with the same id.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { BUILT_IN_TOURS } from './built-in-tours.js';
import { readTour, type Tour, tourErrors } from './tour.js';

const FILES_MAX = 1000;
const BYTES_MAX = 2 ** 20;
const FILE = /^(?<id>[^.].*)\.ya?ml$/;
/** The built-in tours by id. A `Map`, because ids come from requests and an object would also match `constructor`. */
const BUILT_IN: ReadonlyMap<string, Tour> = new Map(Object.entries(BUILT_IN_TOURS));

export class Tours {
  private known = new Map<string, Tour>(BUILT_IN);

  constructor(
    private readonly deps: { log: Pick<Logger, 'warn'> },
    private readonly options: { folder: string | null },
  ) {}

  /** Loads all tours. An invalid file is logged and skipped. */
  async load(): Promise<void> {
    const known = new Map(BUILT_IN);
    for (const [id, file] of await this.files()) {
      try {
        known.set(id, await this.read(file));
      } catch (error) {
        this.deps.log.warn({ file, error }, 'failed to load a tour');
      }
    }
    this.known = known;
  }

  list(): { id: string; tour: Tour }[] {
    return [...this.known].map(([id, tour]) => ({ id, tour }));
  }

  /**
   * Returns the tour with the given id.
   * @throws `tours/unknown`
   */
  get(id: string): Tour {
    const tour = this.known.get(id);
    if (tour === undefined) throw tourErrors('unknown', { id });
    return tour;
  }

  /**
   * Reloads a tour from its file. If the file is invalid, the loaded tour is unchanged.
   * @throws `tours/unknown`, `tours/malformed`
   */
  async reload(id: string): Promise<Tour> {
    const file = (await this.files()).get(id);
    const tour = file === undefined ? BUILT_IN.get(id) : await this.read(file);
    if (tour) this.known.set(id, tour);
    else this.known.delete(id);
    return this.get(id);
  }

  /** Returns the paths of the tour files, by tour id. */
  private async files(): Promise<Map<string, string>> {
    const { folder } = this.options;
    if (folder === null) return new Map();
    try {
      const names = (await readdir(folder)).sort().slice(0, FILES_MAX);
      return new Map(
        names.flatMap((name) => {
          const id = FILE.exec(name)?.groups?.id;
          return id === undefined ? [] : [[id, join(folder, name)]];
        }),
      );
    } catch (error) {
      this.deps.log.warn({ folder, error }, 'failed to read the tours folder');
      return new Map();
    }
  }

  private async read(file: string): Promise<Tour> {
    let source: string;
    try {
      const { size } = await stat(file);
      if (size > BYTES_MAX) throw new Error(`it is larger than ${BYTES_MAX} bytes`);
      source = await readFile(file, 'utf8');
    } catch (error) {
      throw tourErrors('malformed', { file, reason: describeError(error) });
    }
    return readTour(source, file);
  }
}
