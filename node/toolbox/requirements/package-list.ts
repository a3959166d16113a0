/**
 * The exact conda packages with which a tool's publisher runs it. The list is a file of the tool's bundle, because earlier
 * releases reject a manifest with further fields. It names no channel or address, so a node installs from its own channels.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import type { ResolvedToolRequirement } from '../tool.js';
import { isOutsideFolder } from '../wrapper/sources.js';
import { listExactPackages } from './environment-records.js';
import { listCondaPrefixes } from './requirements.js';

/** A tool's digest ignores hidden files, so the list does not change it. */
export const PACKAGE_LIST_FILE = '.conda-packages.json';
const FILE_BYTES_MAX = 4 * 2 ** 20;
const PLATFORM = `${process.platform}-${process.arch}`;

const packageListSchema = z.object({
  platform: z.string(),
  /** `NAME=VERSION=BUILD`, by the name of the environment. */
  environments: z.record(z.string(), z.array(z.string().regex(/^\w[\w.+-]*=\w[\w.+!]*=\w[\w.+]*$/)).max(2000)),
});

export type ExactPackagesByEnvironment = Readonly<Record<string, readonly string[]>>;

/** Returns the content of the list for resolved packages, or undefined if none comes from its exact environment. */
export function formatPackageList(packages: readonly ResolvedToolRequirement[]): string | undefined {
  const prefixes = listCondaPrefixes(packages.filter(({ exact }) => exact)).sort();
  if (prefixes.length === 0) return undefined;
  const environments = Object.fromEntries(prefixes.map((prefix) => [basename(prefix), listExactPackages(prefix)]));
  return `${JSON.stringify({ platform: PLATFORM, environments }, null, 1)}\n`;
}

/**
 * Reads the list that came with a wrapper below `toolsFolder`. A list that is invalid or for another platform is empty.
 */
export function readPackageList(wrapper: string, toolsFolder: string): ExactPackagesByEnvironment {
  const folder = dirname(wrapper);
  if (folder === toolsFolder || isOutsideFolder(toolsFolder, folder)) return {};
  const file = join(folder, PACKAGE_LIST_FILE);
  if (!existsSync(file)) return readPackageList(folder, toolsFolder);
  if (statSync(file).size > FILE_BYTES_MAX) return {};
  try {
    const { platform, environments } = packageListSchema.parse(JSON.parse(readFileSync(file, 'utf8')));
    return platform === PLATFORM ? environments : {};
  } catch {
    return {};
  }
}
