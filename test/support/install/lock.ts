/** Reads package-lock.json and compares an installation with it. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';

export interface LockedPackage {
  version: string;
  resolved?: string;
  dev?: boolean;
  optional?: boolean;
  inBundle?: boolean;
  engines?: { node?: string };
  dependencies?: Record<string, string>;
  optionalDependencies?: Record<string, string>;
}

export const readJson = <T>(file: string): T => JSON.parse(readFileSync(file, 'utf8')) as T;

/** The lock file's packages, by path. The root package has the empty path. */
export const LOCKED_PACKAGES = readJson<{ packages: Record<string, LockedPackage> }>(
  join(packageRoot(), 'package-lock.json'),
).packages;

/** The locked packages, excluding development dependencies. */
export const LOCKED_RUNTIME_PACKAGES = Object.entries(LOCKED_PACKAGES).filter(([path, { dev }]) => path !== '' && !dev);

export const getPackageNameFromPath = (path: string) => path.replace(/^.*node_modules\//, '');

export function findLockFileDifferences(installed: string): string[] {
  const found = new Map<string, string>();
  for (const file of readdirSync(join(installed, 'node_modules'), { recursive: true, encoding: 'utf8' })) {
    const path = `node_modules/${file}`;
    if (!/node_modules\/(@[^/]+\/)?[^/]+\/package\.json$/.test(path)) continue;
    found.set(path.replace(/\/package\.json$/, ''), readJson<LockedPackage>(join(installed, path)).version);
  }
  const wanted = new Map(LOCKED_RUNTIME_PACKAGES);
  return [
    ...[...found].filter(([path, version]) => wanted.get(path)?.version !== version).map((one) => one.join(' is ')),
    ...LOCKED_RUNTIME_PACKAGES.filter(([path, { optional }]) => !optional && !existsSync(join(installed, path))).map(
      ([path]) => `${path} is missing`,
    ),
  ];
}
