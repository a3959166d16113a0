/**
 * Remembers the versions of the programs on PATH and in conda environments. A package manager's record is read at once.
 * A program without one is asked with `--version` in the background, because that can take seconds.
 */
import { type ExecFileException, execFile, spawnSync } from 'node:child_process';
import { mkdtempDisposableSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { RequiredToolPackage } from './image-names.js';
import { findCondaVersion, findRecordedVersion } from './installed-versions.js';

const ENTRIES_MAX = 20_000;
const CONCURRENT_QUERIES_MAX = 8;
const QUERY_MS_MAX = 10_000;
/** A busy machine can make a query time out, but a program that ignores the flag always does. */
const TIMEOUTS_MAX = 3;
const BLOCKING_QUERY_MS_MAX = 1000;
/** Later lines name the versions of libraries. */
const VERSION_LINES_MAX = 3;
const VERSION = /(?<![\w./])v?(\d{1,10}(?:\.\d{1,10}){1,5}(?:[a-z]\w{0,20}|[-.](?:alpha|beta|rc|dev)\w{0,20})?)/;

interface KnownVersion {
  version: string | undefined;
  query?: 'pending' | 'ended' | undefined;
  timeouts?: number;
}

export class ProgramVersionCache {
  /** By path, size and time of change, so an entry cannot become outdated. */
  private readonly known = new LruCache<string, KnownVersion>(ENTRIES_MAX);
  private readonly queries = new Set<Promise<void>>();
  private readonly turns = new Semaphore(CONCURRENT_QUERIES_MAX);

  /** `path` is the PATH of jobs. */
  constructor(private readonly options: { path: string }) {}

  findInEnvironment(prefix: string, wanted: RequiredToolPackage): string | undefined {
    return this.remember(join(prefix, 'conda-meta'), wanted, () => findCondaVersion(prefix, wanted)).version;
  }

  /** Returns the version of the package to which a program belongs. It is unknown while the program is being asked. */
  findOfProgram(file: string, wanted: RequiredToolPackage, { mayAsk }: { mayAsk: boolean }): string | undefined {
    const known = this.remember(file, wanted, () => findRecordedVersion(file, wanted));
    // A wrapper must not get the machine's administration commands started outside a sandbox.
    if (known.version === undefined && !known.query && mayAsk && !dirname(file).endsWith('/sbin')) {
      known.query = 'pending';
      const query = this.turns.run(async () => {
        try {
          known.version = await askVersion(file, this.options.path);
          known.query = 'ended';
        } catch (error) {
          const hasTimedOut = (error as ExecFileException).killed === true;
          known.timeouts = (known.timeouts ?? 0) + Number(hasTimedOut);
          known.query = hasTimedOut && known.timeouts < TIMEOUTS_MAX ? undefined : 'ended';
        }
      });
      this.queries.add(query);
      void query.finally(() => this.queries.delete(query));
    }
    return known.version;
  }

  /**
   * Blocks briefly for the version of a program that is still being asked, so that the first job after its installation
   * is not rejected. That happens once for each change of the file.
   */
  hurry(file: string, wanted: RequiredToolPackage): void {
    const known = this.remember(file, wanted, () => findRecordedVersion(file, wanted));
    if (known.query !== 'pending') return;
    known.query = 'ended';
    using folder = createQueryFolder();
    const options = buildQueryOptions(folder.path, this.options.path, BLOCKING_QUERY_MS_MAX);
    const { status, stdout, stderr } = spawnSync(file, ['--version'], options);
    if (status === 0) known.version = parseVersion(stdout, stderr);
  }

  /** Resolves once the programs that are being asked have responded or timed out. */
  async settle(): Promise<void> {
    await Promise.all(this.queries);
  }

  private remember(path: string, { name }: RequiredToolPackage, find: () => string | undefined): KnownVersion {
    try {
      const { ino, size, ctimeMs } = statSync(path);
      return this.known.getOrMake(`${path} ${name} ${ino} ${size} ${ctimeMs}`, () => ({ version: find() }));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
      return { version: undefined, query: 'ended' };
    }
  }
}

async function askVersion(file: string, path: string): Promise<string | undefined> {
  using folder = createQueryFolder();
  return await new Promise((resolve, reject) => {
    const options = buildQueryOptions(folder.path, path, QUERY_MS_MAX);
    const child = execFile(file, ['--version'], options, (error, stdout, stderr) =>
      error ? reject(error) : resolve(parseVersion(stdout, stderr)),
    );
    child.stdin?.end();
  });
}

/** A program that does not know the flag may write files. */
function createQueryFolder() {
  return mkdtempDisposableSync(join(tmpdir(), 'galaxy-version-'));
}

function buildQueryOptions(cwd: string, PATH: string, timeout: number) {
  const env = { PATH, HOME: cwd, LC_ALL: 'C' };
  return { cwd, env, timeout, maxBuffer: 2 ** 20, killSignal: 'SIGKILL', encoding: 'utf8' } as const;
}

function parseVersion(stdout: string, stderr: string): string | undefined {
  return VERSION.exec((stdout.trim() || stderr.trim()).split('\n', VERSION_LINES_MAX).join('\n'))?.[1];
}
