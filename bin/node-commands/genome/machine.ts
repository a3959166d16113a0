/** What this machine has to spare for building a genome. */
import { statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { genomeErrors } from '../../../node/commands/genome/errors.js';
import { findExistingFolder } from '../../../node/commands/tool-admin/prerequisites.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../../node/toolbox/tool-folders.js';
import { readMachineSize } from '../../../protocol/runtime/machine-size.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import type { GenomeSite } from './commands.js';

/** Each genome has a folder of its own, so that its data managers cannot replace other reference data. */
export function getGenomeFolder({ options, folder }: GenomeSite, key: string): string {
  return join(options['tools.dataManagerFolder'] ?? join(folder, TOOL_PATHS_IN_DATA_FOLDER.managed), 'genomes', key);
}

export function getMemoryBytes(): number {
  return readMachineSize().memoryBytes;
}

export function getSpareBytes({ options }: GenomeSite, folder: string): number {
  const { bavail, bsize } = statfsSync(findExistingFolder(folder));
  return Math.max(0, bavail * bsize - options['storage.minFreeBytes']);
}

/**
 * Checks the space for results of these sizes. Each is built in the data folder, and then moved to `target`.
 * @throws `genome/no-space`
 */
export function checkSpace(site: GenomeSite, target: string, sizes: readonly number[], inputBytes: number): void {
  const isOneDisk = statSync(findExistingFolder(target)).dev === statSync(site.folder).dev;
  const total = sizes.reduce((sum, size) => sum + size, 0);
  const needs: [string, number][] = [
    [target, total + (isOneDisk ? inputBytes : 0)],
    [site.folder, Math.max(0, ...sizes) + inputBytes],
  ];
  for (const [folder, needed] of needs) {
    const spare = getSpareBytes(site, folder);
    if (needed > spare)
      throw genomeErrors('no-space', { folder, needed: formatBytes(needed), spare: formatBytes(spare) });
  }
}
