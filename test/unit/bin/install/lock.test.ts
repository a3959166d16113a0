/**
 * Tests that an installation gets the tested dependency versions without warnings. See
 * docs/design/decisions/039-installing.md.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import { LOCKED_PACKAGES, LOCKED_RUNTIME_PACKAGES } from '../../../support/install/lock.js';

const { satisfies } = createRequire(import.meta.url)('semver') as {
  satisfies(version: string, range: string): boolean;
};

describe('the lockfile', () => {
  const listIncompatible = (packages: typeof LOCKED_RUNTIME_PACKAGES, version: string) =>
    packages.filter(([, { engines }]) => !satisfies(version, engines?.node ?? '*')).map(([path]) => path);

  it('has no runtime dependency that excludes Node.js 26', () => {
    expect(listIncompatible(LOCKED_RUNTIME_PACKAGES, '26.0.0')).toEqual([]);
  });

  it('has no build dependency that excludes Node.js 26', () => {
    // npm silently skips an optional package whose `engines` do not match.
    const needed = Object.entries(LOCKED_PACKAGES).filter(([, { optional }]) => !optional);
    expect(listIncompatible(needed, '26.0.0')).toEqual([]);
  });

  it('is the only one, and names no registry', () => {
    expect(existsSync(join(packageRoot(), 'npm-shrinkwrap.json'))).toBe(false);
    const wrong = Object.entries(LOCKED_PACKAGES).filter(([, { resolved }]) => resolved !== undefined);
    expect(wrong.map(([path]) => path)).toEqual([]);
  });

  it('pins every dependency that is not bundled to an exact version', () => {
    const isExact = (name: string, range?: string) => LOCKED_PACKAGES[`node_modules/${name}`]?.version === range;
    // Our own exact dependency pins a transitive range, unless it is bundled: npm then installs a second copy.
    const isPinned = (name: string) =>
      isExact(name, LOCKED_PACKAGES['']?.dependencies?.[name]) && !LOCKED_PACKAGES[`node_modules/${name}`]?.inBundle;
    const unpinned = Object.entries(LOCKED_PACKAGES)
      .filter(([, { dev, inBundle }]) => !dev && !inBundle)
      .flatMap(([, one]) => Object.entries({ ...one.dependencies, ...one.optionalDependencies }))
      .filter(([name, range]) => !isExact(name, range) && !isPinned(name));
    expect(unpinned).toEqual([]);
  });
});
