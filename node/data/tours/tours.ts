/** The tours of this node: its own, and those of a folder of the administrator's, where a file of the same name wins. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { OWN_TOURS } from './own-tours.js';
import { readTour, type Tour, tourErrors } from './tour.js';

const FILES_MAX = 1000;
const BYTES_MAX = 2 ** 20;
const FILE = /^(?<id>[^.].*)\.ya?ml$/;
/** A map, because ids come from requests: an object would find `constructor`, too. */
const OWN: ReadonlyMap<string, Tour> = new Map(Object.entries(OWN_TOURS));

export class Tours {
  private known = new Map<string, Tour>(OWN);

  constructor(
    private readonly deps: { log: Pick<Logger, 'warn'> },
    private readonly options: { folder: string | null },
  ) {}

  /** A file that cannot be used is told to the administrator, and the others are there. */
  async load(): Promise<void> {
    const known = new Map(OWN);
    for (const [id, file] of await this.files()) {
      try {
        known.set(id, await this.read(file));
      } catch (error) {
        this.deps.log.warn({ file, error }, 'a tour was not loaded');
      }
    }
    this.known = known;
  }

  list(): { id: string; tour: Tour }[] {
    return [...this.known].map(([id, tour]) => ({ id, tour }));
  }

  /** Errors: `tours/unknown`. */
  get(id: string): Tour {
    const tour = this.known.get(id);
    if (tour === undefined) throw tourErrors('unknown', { id });
    return tour;
  }

  /** Reads its file again; one that cannot be used changes nothing. Errors: `tours/unknown`, `tours/malformed`. */
  async reload(id: string): Promise<Tour> {
    const file = (await this.files()).get(id);
    const tour = file === undefined ? OWN.get(id) : await this.read(file);
    if (tour) this.known.set(id, tour);
    else this.known.delete(id);
    return this.get(id);
  }

  /** By id. */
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
      this.deps.log.warn({ folder, error }, 'the folder of tours cannot be read');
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
