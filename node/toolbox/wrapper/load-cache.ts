/**
 * Caches wrapper load results across restarts, so that startup compares hashes instead of compiling thousands of
 * templates. An entry is valid only for identical wrapper and import contents and the same program build. An invalid
 * cache file is discarded and rebuilt.
 * Expanded trees and compiled templates are not cached: they are larger than the sources, and slower to read than to
 * rebuild for the few tools in use.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { type Logger, silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { packageVersion } from '../../../protocol/runtime/package.js';
import type { ToolMetadata } from '../loaded.js';
import {
  getMacroImportKey,
  type ToolWrapperSourceFiles,
  type ToolXmlFileReadCache,
  type WrapperSourceFile,
} from './sources.js';
import type { LoadedWrapperFile, WrapperLoadResult } from './wrapper-file.js';

const FORMAT = 1;
const FILE_BYTES_MAX = 512 * 1024 * 1024;
const RECORDS_MAX = 20_000;

const text = z.string();
const hash = z.string().length(43);
const note = z.strictObject({
  file: text,
  line: z.number(),
  message: text,
  mend: text.optional(),
});

const headFields = z.looseObject({
  id: text.min(1),
  version: text,
  name: text,
  file: text,
  help: text,
  notes: z.array(note),
});
/**
 * Schema of cached tool metadata. A shallow check suffices, because the fingerprint and checksum are verified first.
 */
const head = z.custom<ToolMetadata>((value) => headFields.safeParse(value).success);

const record = z.strictObject({
  file: text,
  boundary: text,
  hash,
  imports: z.array(z.strictObject({ from: text, name: text, path: text, hash })).max(100),
  absent: z.array(text).max(200),
  verdict: z.discriminatedUnion('kind', [
    z.strictObject({ kind: z.literal('tool'), head }),
    z.strictObject({
      kind: z.literal('problem'),
      problem: z.object({ file: text, wrapper: text.optional(), line: z.number().optional(), message: text }),
      code: text,
    }),
    z.strictObject({ kind: z.literal('other') }),
  ]),
});
type CacheRecord = z.infer<typeof record>;

const header = z.strictObject({ format: z.literal(FORMAT), fingerprint: text, sha256: text });

export class ToolWrapperLoadCache {
  private changed = false;
  private seen = new Set<string>();

  private constructor(
    private readonly file: string | undefined,
    private readonly writes: boolean,
    private readonly fingerprint: string,
    private readonly log: Pick<Logger, 'info' | 'warn'>,
    private readonly records: Map<string, CacheRecord>,
  ) {}

  /**
   * Opens the cache, which is in-memory only if `file` is undefined. `seed` is another cache file, used if `file` has
   * no entries.
   */
  static async open(
    log: Pick<Logger, 'info' | 'warn'>,
    file: string | undefined,
    { writes, seed }: { writes: boolean; seed?: string } = { writes: true },
  ): Promise<ToolWrapperLoadCache> {
    if (file === undefined) return new ToolWrapperLoadCache(undefined, false, '', log, new Map());
    const fingerprint = await programFingerprint();
    const own = await read(file, fingerprint, log);
    const records = own.size > 0 || seed === undefined ? own : await read(seed, fingerprint, silentLogger);
    return new ToolWrapperLoadCache(file, writes, fingerprint, log, records);
  }

  /**
   * Returns the cached load result with freshly read imports, or undefined if the wrapper or any import has changed.
   */
  async find(
    wrapper: WrapperSourceFile,
    boundary: string,
    library: ToolXmlFileReadCache,
  ): Promise<LoadedWrapperFile | undefined> {
    this.seen.add(wrapper.path);
    const cached = this.records.get(wrapper.path);
    if (!cached || cached.hash !== wrapper.hash || cached.boundary !== boundary) return undefined;
    if (cached.absent.some((path) => existsSync(path))) return undefined;
    const sources: ToolWrapperSourceFiles = { wrapper, imports: new Map(), absent: [...cached.absent] };
    for (const { from, name, path, hash: expected } of cached.imports) {
      const source = await library.read(path).catch(() => undefined);
      if (source?.hash !== expected) return undefined;
      sources.imports.set(getMacroImportKey(from, name), source);
    }
    return { sources, verdict: cached.verdict as WrapperLoadResult };
  }

  put({ sources, verdict }: LoadedWrapperFile, boundary: string): void {
    const { path, hash: own } = sources.wrapper;
    // Do not cache import or internal errors: they can be fixed without changing any tracked file.
    if (verdict.kind === 'problem' && (verdict.code === 'toolbox/import' || verdict.code === 'internal')) {
      if (this.records.delete(path)) this.changed = true;
      return;
    }
    this.changed = true;
    const imports = [...sources.imports].map(([key, source]) => {
      const [from = '', name = ''] = key.split('\0');
      return { from, name, path: source.path, hash: source.hash };
    });
    this.records.set(path, { file: path, boundary, hash: own, imports, absent: sources.absent, verdict });
  }

  /** Drops entries not looked up since the last save, and writes the cache file. Write errors are only logged. */
  async save(): Promise<void> {
    for (const path of this.records.keys()) {
      if (this.seen.has(path)) continue;
      this.records.delete(path);
      this.changed = true;
    }
    this.seen = new Set();
    if (!this.changed || this.file === undefined || !this.writes) return;
    this.changed = false;
    const tempFile = `${this.file}.new`;
    try {
      const body = JSON.stringify([...this.records.values()]);
      const sha256 = createHash('sha256').update(body).digest('base64url');
      await mkdir(dirname(this.file), { recursive: true });
      await writeFile(
        tempFile,
        `${JSON.stringify({ format: FORMAT, fingerprint: this.fingerprint, sha256 })}\n${body}`,
      );
      await rename(tempFile, this.file);
    } catch (error) {
      this.log.warn({ file: this.file, error }, 'failed to write the tool cache');
      await rm(tempFile, { force: true }).catch(() => {});
    }
  }
}

async function read(
  file: string,
  fingerprint: string,
  log: Pick<Logger, 'info' | 'warn'>,
): Promise<Map<string, CacheRecord>> {
  try {
    const { size } = await stat(file);
    if (size > FILE_BYTES_MAX) throw new Error('the cache file is too large');
    const content = await readFile(file, 'utf8');
    const end = content.indexOf('\n');
    const fileHeader = header.parse(JSON.parse(content.slice(0, Math.max(0, end))));
    if (fileHeader.fingerprint !== fingerprint) {
      log.info({ file }, 'the tool cache is from another version; rebuilding it');
      return new Map();
    }
    const body = content.slice(end + 1);
    if (createHash('sha256').update(body).digest('base64url') !== fileHeader.sha256)
      throw new Error('the cache checksum does not match');
    const records = z.array(record).max(RECORDS_MAX).parse(JSON.parse(body));
    return new Map(records.map((one) => [one.file, one]));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') {
      log.info({ file, error }, 'the tool cache is corrupt; rebuilding it');
    }
    return new Map();
  }
}

/**
 * Hashes the version and the sizes and times of the toolbox's code files, so that code changes invalidate the cache.
 */
async function programFingerprint(): Promise<string> {
  const found = createHash('sha256').update(`${FORMAT} ${packageVersion()} ${process.version}`);
  const paths = await listToolLoaderSourceFiles();
  const stats = await Promise.all(paths.map((path) => stat(path)));
  for (const [index, { size, mtimeMs }] of stats.entries()) found.update(`\n${paths[index]} ${size} ${mtimeMs}`);
  return found.digest('base64url');
}

/** Lists all code files of the toolbox, since many of its folders affect whether a wrapper is valid. */
export async function listToolLoaderSourceFiles(): Promise<string[]> {
  const entries = await readdir(dirname(import.meta.dirname), { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => entry.isFile() && /\.[jt]s$/.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}
