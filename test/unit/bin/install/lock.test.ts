/** What makes an installation get the tested versions, without a warning: see docs/design/decisions/039-installing.md. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import { LOCK, RUNTIME } from '../../../support/install/lock.js';

const { satisfies } = createRequire(import.meta.url)('semver') as {
  satisfies(version: string, range: string): boolean;
};

describe('the lock', () => {
  const refusing = (packages: typeof RUNTIME, version: string) =>
    packages.filter(([, { engines }]) => !satisfies(version, engines?.node ?? '*')).map(([path]) => path);

  it.each(['20.19.0', '22.0.0', '24.0.0'])('has nothing for an installation that refuses Node.js %s', (version) => {
    expect(refusing(RUNTIME, version)).toEqual([]);
  });

  it.each(['20.19.0', '22.12.0', '24.0.0'])('has nothing for a build that refuses Node.js %s', (version) => {
    // npm leaves out an optional package that refuses, and says nothing.
    const needed = Object.entries(LOCK).filter(([, { optional }]) => !optional);
    expect(refusing(needed, version)).toEqual([]);
  });

  it('is the only one, and names no registry', () => {
    expect(existsSync(join(packageRoot(), 'npm-shrinkwrap.json'))).toBe(false);
    const wrong = Object.entries(LOCK).filter(([, { resolved }]) => resolved !== undefined);
    expect(wrong.map(([path]) => path)).toEqual([]);
  });

  it('leaves npm no choice: what is not packed with the package is asked for by its exact version', () => {
    const isExact = (name: string, range?: string) => LOCK[`node_modules/${name}`]?.version === range;
    // A range is settled by the package's own exact dependency, but not by a packed one: npm then adds a second copy.
    const isSettled = (name: string) =>
      isExact(name, LOCK['']?.dependencies?.[name]) && !LOCK[`node_modules/${name}`]?.inBundle;
    const open = Object.entries(LOCK)
      .filter(([, { dev, inBundle }]) => !dev && !inBundle)
      .flatMap(([, one]) => Object.entries({ ...one.dependencies, ...one.optionalDependencies }))
      .filter(([name, range]) => !isExact(name, range) && !isSettled(name));
    expect(open).toEqual([]);
  });
});
