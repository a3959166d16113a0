/**
 * Keeps the system's part of the sandbox from one job to the next: its resolved paths, and the copy of its settings.
 * Only the machine's administrator can change these, so they are compared with the disk once a second, not for each job.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { isInside } from '../../../protocol/runtime/paths.js';
import { getMountTarget, type Mount, type ResolvedSandboxPathRule } from './mount-plan.js';
import { createPathResolver } from './path-resolver.js';
import {
  createSettingsCopy,
  isSettingsCopyCurrent,
  removeUnusedSettingsCopies,
  type SettingsCopy,
} from './settings-copy.js';
import { expandSystemPaths, ISOLATED_JOB_SYSTEM_PATHS } from './system-paths.js';

const TRUSTED_MS = 1000;
/** Jobs need different copies only if their destinations name different paths in /etc. */
const COPIES_MAX = 8;
/** A copy that no job has used for this long goes when another is made. */
const UNUSED_MS = 600_000;
/** The pause after each attempt, for a full disk and for settings that change all the time. */
const COPY_INTERVAL_MS = 10_000;

export const MACHINE_SETTINGS = { root: '/etc', patterns: ISOLATED_JOB_SYSTEM_PATHS };

export function resolveSystemRules(patterns: readonly string[] = ISOLATED_JOB_SYSTEM_PATHS): ResolvedSandboxPathRule[] {
  const resolve = createPathResolver();
  return expandSystemPaths(patterns).flatMap((path) => {
    const resolved = resolve(path);
    return resolved ? [{ ...resolved, access: 'read' as const }] : [];
  });
}

export class SystemView {
  private rules: ResolvedSandboxPathRule[] = [];
  private checkedAt = Number.NEGATIVE_INFINITY;
  private nextCopyAt = Number.NEGATIVE_INFINITY;
  /** By the jobs' folder and the mounts that the copy replaces. */
  private readonly copies = new Map<string, SettingsCopy & { usedAt: number }>();
  private copying: Promise<void> | undefined;

  constructor(
    private readonly deps: { clock: Pick<Clock, 'monotonic'>; log: Pick<Logger, 'debug'> },
    private readonly options: { bootId: string; root: string; patterns: readonly string[] },
  ) {}

  listRules(): readonly ResolvedSandboxPathRule[] {
    const now = this.deps.clock.monotonic();
    if (now - this.checkedAt >= TRUSTED_MS) {
      this.rules = resolveSystemRules(this.options.patterns);
      for (const [key, copy] of this.copies) if (!isSettingsCopyCurrent(copy)) this.copies.delete(key);
      this.checkedAt = now;
    }
    return this.rules;
  }

  /** Returns equivalent mounts, which are fewer if the settings have been copied. Otherwise begins to copy them. */
  shorten(jobsFolder: string, mounts: readonly Mount[]): readonly Mount[] {
    const { root } = this.options;
    if (mounts.some((mount) => isInside(root, getMountTarget(mount)))) return mounts;
    const settings = mounts.filter((mount) => isInside(getMountTarget(mount), root));
    const key = JSON.stringify([jobsFolder, settings]);
    const copy = this.copies.get(key);
    const now = this.deps.clock.monotonic();
    if (copy !== undefined) {
      copy.usedAt = now;
      return [...copy.mounts, ...mounts.filter((mount) => !settings.includes(mount))];
    }
    for (const [other, { usedAt }] of this.copies) if (now - usedAt > UNUSED_MS) this.copies.delete(other);
    if (this.copies.size < COPIES_MAX && now >= this.nextCopyAt)
      this.copying ??= this.copy(key, jobsFolder, root, settings);
    return mounts;
  }

  /** Resolves when no copy is being written. */
  async idle(): Promise<void> {
    await this.copying;
  }

  private async copy(key: string, jobsFolder: string, root: string, mounts: readonly Mount[]): Promise<void> {
    const { clock, log } = this.deps;
    const systemPaths = new Set(this.rules.map(({ real }) => real));
    try {
      const copy = await createSettingsCopy({ jobsFolder, root, mounts, systemPaths, bootId: this.options.bootId });
      // An original may have changed while it was read.
      if (isSettingsCopyCurrent(copy)) this.copies.set(key, { ...copy, usedAt: clock.monotonic() });
      await removeUnusedSettingsCopies(
        jobsFolder,
        Array.from(this.copies.values(), ({ folder }) => folder),
      );
    } catch (err) {
      log.debug({ err }, "failed to copy the system's settings, so jobs mount them one by one");
    }
    this.nextCopyAt = clock.monotonic() + COPY_INTERVAL_MS;
    this.copying = undefined;
  }
}
