/**
 * Queries the repository for the account logs that contain parts of a data library. Responses are cached briefly, so
 * that the requests of one web page share them.
 */
import { LIBRARIES_PER_DIRECTORY_CALL } from '../../../protocol/calls/directory.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';

const FRESH_MS = 3000;
const WAIT_MS = 3000;
const CACHED_MAX = 1000;

export class DataLibraryAccountLogLocator {
  private readonly cache = new LruCache<string, { at: number; logs: string[]; done: Promise<unknown> }>(CACHED_MAX);

  constructor(private readonly deps: { directory: { libraryLogs(ids: string[]): Promise<string[]> }; clock: Clock }) {}

  /**
   * Returns the ids of the logs that contain parts of the libraries. Empty if the coordinator is down; readers then
   * follow the links in local logs.
   */
  async of(libraries: readonly string[], maxAgeMs = FRESH_MS): Promise<string[]> {
    const pages: Promise<string[]>[] = [];
    for (let first = 0; first < libraries.length; first += LIBRARIES_PER_DIRECTORY_CALL) {
      pages.push(this.page(libraries.slice(first, first + LIBRARIES_PER_DIRECTORY_CALL), maxAgeMs));
    }
    return (await Promise.all(pages)).flat();
  }

  private async page(libraries: string[], maxAgeMs: number): Promise<string[]> {
    const { directory, clock } = this.deps;
    let known = this.cache.get(libraries.join());
    if (known === undefined || clock.monotonic() - known.at >= maxAgeMs) {
      const logs: string[] = [];
      const response = directory.libraryLogs(libraries).then(
        (found) => void logs.push(...found),
        () => {},
      );
      known = { at: clock.monotonic(), logs, done: waitAtMost(clock, WAIT_MS, response) };
      this.cache.set(libraries.join(), known);
    }
    await known.done;
    return known.logs;
  }
}
