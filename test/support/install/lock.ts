/** Reads package-lock.json and compares an installation with it. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';

export interface Locked {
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
export const LOCK = readJson<{ packages: Record<string, Locked> }>(join(packageRoot(), 'package-lock.json')).packages;

/** The locked packages, excluding development dependencies. */
export const RUNTIME = Object.entries(LOCK).filter(([path, { dev }]) => path !== '' && !dev);

export const nameOf = (path: string) => path.replace(/^.*node_modules\//, '');

export function differencesFromLock(installed: string): string[] {
  const found = new Map<string, string>();
  for (const file of readdirSync(join(installed, 'node_modules'), { recursive: true, encoding: 'utf8' })) {
    const path = `node_modules/${file}`;
    if (!/node_modules\/(@[^/]+\/)?[^/]+\/package\.json$/.test(path)) continue;
    found.set(path.replace(/\/package\.json$/, ''), readJson<Locked>(join(installed, path)).version);
  }
  const wanted = new Map(RUNTIME);
  return [
    ...[...found].filter(([path, version]) => wanted.get(path)?.version !== version).map((one) => one.join(' is ')),
    ...RUNTIME.filter(([path, { optional }]) => !optional && !existsSync(join(installed, path))).map(
      ([path]) => `${path} is missing`,
    ),
  ];
}
