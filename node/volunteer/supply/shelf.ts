/**
 * Accounts for the disk space of a volunteer's bundles and conda environments, and removes the least recently used ones
 * when space is short. A bundle is recorded before its download starts, so that a partial one counts too.
 */
import { existsSync } from 'node:fs';
import { lstat, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { type ToolOrDataBundleSummary, toolOrDataBundleSummarySchema } from '../../../protocol/trust/bundle.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import type { ToolOrDataBundleInstaller } from '../../network/bundles/installer.js';
import { INCOMPLETE_CONDA_MARKER_SUFFIX } from '../../toolbox/requirements/conda.js';
import { removeUntrustedTree } from '../../toolbox/requirements/conda-sandbox.js';

const itemSchema = z.object({
  /** A bundle's id, or an environment's name. */
  key: z.string(),
  bundle: toolOrDataBundleSummarySchema.optional(),
  bytes: z.number(),
  usedAt: z.number(),
});
type ShelfItem = z.output<typeof itemSchema>;

export interface SupplyShelfDeps {
  installer: Pick<ToolOrDataBundleInstaller, 'remove' | 'abandon'>;
  /** Lists the conda environments again. */
  refreshPrograms(): Promise<void>;
  /** Returns the keys of the items that accepted jobs need. */
  listNeeded(): string[];
  disk: {
    /** The space that bundles and environments may take together, after what the accepted jobs need. */
    allowanceBytes(): number;
    /** Drops cached inputs until the volunteer is within its limit again. */
    trim(): Promise<void>;
  };
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  clock: Clock;
  say(line: string): void;
}

/** An item that was wanted this recently is not evicted, or two jobs that do not fit together would take turns. */
export const SUPPLY_RECENT_USE_MS = 10 * 60_000;
const NAMESPACE = NODE_DATABASE_NAMESPACES.volunteerSupplies;

export class SupplyShelf {
  /** The size of the conda installation in progress. */
  buildingBytes = 0;
  private readonly items = new Map<string, ShelfItem>();
  private readonly installing = new Set<string>();
  private readonly removing = new Set<string>();
  private readonly evictions = new Semaphore(1);

  constructor(
    private readonly deps: SupplyShelfDeps,
    private readonly options: { environmentsFolder: string },
  ) {}

  async start(): Promise<void> {
    for await (const [key, value] of this.deps.store.iterate(NAMESPACE))
      this.items.set(key, itemSchema.parse(parseStoredJson(value)));
    await this.recordEnvironments();
  }

  /** Stores the times of use. A crash loses only the order of eviction. */
  async stop(): Promise<void> {
    await this.save([...this.items.values()]);
  }

  usedBytes(): number {
    return sumBytes([...this.items.values()]) + this.buildingBytes;
  }

  evictableBytes(): number {
    return sumBytes(this.listEvictable());
  }

  listBundles(): ToolOrDataBundleSummary[] {
    return [...this.items.values()].flatMap(({ bundle }) => bundle ?? []);
  }

  /** Marks items as wanted. Returns false if one of them is being removed. */
  use(keys: readonly string[]): boolean {
    for (const item of keys.flatMap((key) => this.items.get(key) ?? [])) item.usedAt = this.deps.clock.now();
    return !keys.some((key) => this.removing.has(key));
  }

  /** Reserves a bundle's space, and runs `install`. */
  async withBundle(bundle: ToolOrDataBundleSummary, install: () => Promise<unknown>): Promise<void> {
    const key = bundle.id;
    this.installing.add(key);
    try {
      await this.makeRoom(this.items.has(key) ? 0 : bundle.bytes, async () => {
        const item = { key, bundle, bytes: bundle.bytes, usedAt: this.deps.clock.now() };
        this.items.set(key, item);
        await this.save([item]);
      });
      await install();
    } finally {
      this.installing.delete(key);
      this.use([key]);
    }
  }

  /**
   * Evicts items until `bytes` more fit, calls `take`, and then drops cached inputs. Evicts nothing if that would not
   * be enough.
   */
  async makeRoom(bytes: number, take?: () => Promise<void>): Promise<void> {
    const { disk } = this.deps;
    await this.evictions.run(async () => {
      const getExcess = () => this.usedBytes() + bytes - disk.allowanceBytes();
      if (getExcess() <= this.evictableBytes()) await this.evictNow(getExcess());
      if (getExcess() > 0) {
        const lacking = formatBytes(Math.max(1, getExcess() - this.evictableBytes()));
        throw new Error(`It needs at least ${lacking} more disk space than the owner's limit and the disk allow.`);
      }
      await take?.();
    });
    await disk.trim();
  }

  /** Evicts items of at least this size, or all that can be. */
  evict(bytes: number): Promise<void> {
    return this.evictions.run(() => this.evictNow(bytes));
  }

  /** Removes a bundle or an environment, unless an accepted job needs it. Returns whether it is gone. */
  async remove(key: string): Promise<boolean> {
    const { installer, store, refreshPrograms } = this.deps;
    const item = this.items.get(key);
    if (this.deps.listNeeded().includes(key)) return false;
    this.removing.add(key);
    try {
      if (item === undefined || item.bundle) await installer.remove(key);
      if (item?.bundle) await installer.abandon(item.bundle);
      else if (item) {
        const prefix = join(this.options.environmentsFolder, key);
        // With the marker, what a crash leaves of the environment does not count as complete.
        await writeFile(prefix + INCOMPLETE_CONDA_MARKER_SUFFIX, '');
        await refreshPrograms();
        await removeUntrustedTree(prefix);
        await rm(prefix + INCOMPLETE_CONDA_MARKER_SUFFIX, { force: true });
        await refreshPrograms();
      }
      await store.commit([{ ns: NAMESPACE, key, delete: true }]);
      this.items.delete(key);
      return true;
    } finally {
      this.removing.delete(key);
    }
  }

  /** Brings the records into line with the folder of environments. Returns the names of the new ones. */
  async recordEnvironments(): Promise<string[]> {
    const { environmentsFolder } = this.options;
    const entries = existsSync(environmentsFolder) ? await readdir(environmentsFolder, { withFileTypes: true }) : [];
    const names = entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
    const gone = [...this.items.values()].filter(({ key, bundle }) => !bundle && !names.includes(key));
    for (const { key } of gone) this.items.delete(key);
    if (gone.length > 0) await this.deps.store.commit(gone.map(({ key }) => ({ ns: NAMESPACE, key, delete: true })));
    const added: ShelfItem[] = [];
    for (const key of names.filter((name) => !this.items.has(name) && !this.removing.has(name)))
      added.push({ key, bytes: await measureTree(join(environmentsFolder, key)), usedAt: this.deps.clock.now() });
    for (const item of added) this.items.set(item.key, item);
    await this.save(added);
    return added.map(({ key }) => key);
  }

  private async evictNow(bytes: number): Promise<void> {
    for (let left = bytes; left > 0;) {
      const [oldest] = this.listEvictable();
      if (oldest === undefined || !(await this.remove(oldest.key))) return;
      left -= oldest.bytes;
      this.deps.say(`Removed ${oldest.bundle?.name ?? oldest.key} to free ${formatBytes(oldest.bytes)}.`);
    }
  }

  private listEvictable(): ShelfItem[] {
    const usedBefore = this.deps.clock.now() - SUPPLY_RECENT_USE_MS;
    const old = [...this.items.values()].filter(({ usedAt }) => usedAt < usedBefore);
    const kept = new Set(old.length === 0 ? [] : [...this.deps.listNeeded(), ...this.installing, ...this.removing]);
    return old.filter(({ key }) => !kept.has(key)).sort((a, b) => a.usedAt - b.usedAt);
  }

  private async save(items: readonly ShelfItem[]): Promise<void> {
    if (items.length === 0) return;
    await this.deps.store.commit(items.map((item) => ({ ns: NAMESPACE, key: item.key, value: JSON.stringify(item) })));
  }
}

const sumBytes = (items: readonly ShelfItem[]) => items.reduce((sum, { bytes }) => sum + bytes, 0);

/** Returns the disk space of a tree that may be changing. A file with several hard links counts once. */
export async function measureTree(root: string): Promise<number> {
  const seen = new Set<number>();
  const paths = [root];
  let bytes = 0;
  for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
    const stats = await lstat(path).catch(() => undefined);
    if (stats === undefined || seen.has(stats.ino)) continue;
    if (stats.nlink > 1) seen.add(stats.ino);
    bytes += stats.blocks * 512;
    if (stats.isDirectory()) for (const name of await readdir(path).catch(() => [])) paths.push(join(path, name));
  }
  return bytes;
}
