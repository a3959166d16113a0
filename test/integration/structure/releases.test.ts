/**
 * A program written against a release keeps working: the built package offers everything that test/data/releases
 * records. A module or name that moves needs a row in bin/build/moved.txt.
 */
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { readProjectFile } from '../../fixtures/docs/markdown.js';
import {
  findRemovedInterfaceNames,
  PUBLIC_INTERFACE_READERS,
  type PublicInterfaceKind,
  type PublicInterfaceListing,
  RECORDED_RELEASES,
  readReleaseRecord,
} from '../../support/releases/interface.js';

describe.each(Object.keys(PUBLIC_INTERFACE_READERS) as PublicInterfaceKind[])(
  'the built package has the %s',
  (aspect) => {
    let current: PublicInterfaceListing;
    beforeAll(async () => {
      current = await PUBLIC_INTERFACE_READERS[aspect](packageRoot());
    });

    it.each(RECORDED_RELEASES)('of version %s', (release) => {
      const recorded = readReleaseRecord(release, aspect);
      expect(Object.keys(recorded).length).toBeGreaterThan(10);
      expect(findRemovedInterfaceNames(current, recorded)).toEqual([]);
    });
  },
);

it.each(readProjectFile('docs/reference/embedding.md').match(/^\| `dist\/.*/gm) ?? [''])(
  'the documented exports exist: %s',
  async (row) => {
    const [, paths = [], names = []] = row
      .split('|')
      .map((cell) => Array.from(cell.matchAll(/`(?:dist\/)?(.+?)`/g), ([, word = '']) => word));
    expect(paths).not.toEqual([]);
    const modules = await Promise.all(paths.map((path) => import(join(packageRoot(), path.replace(/js$/, 'ts')))));
    expect(modules.flatMap(Object.keys)).toEqual(expect.arrayContaining(names));
  },
);

it('the earlier releases are recorded in full', () => {
  const aspects = ['modules', 'commands', 'options', 'routes'] as const;
  const sizes = (release: string) => aspects.map((aspect) => Object.keys(readReleaseRecord(release, aspect)).length);
  expect(sizes('0.1.0')).toEqual([583, 35, 59, 188]);
  expect(sizes('0.2.0')).toEqual([1421, 100, 131, 504]);
  expect(sizes('0.3.0')).toEqual([11, 123, 159, 529]);
  expect(sizes('0.4.0')).toEqual([11, 157, 180, 555]);
  expect(sizes('0.5.0')).toEqual([11, 179, 187, 566]);
  expect(RECORDED_RELEASES).toEqual(expect.arrayContaining(['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0']));
});

it('the comparison reports lost subjects and names, and allows new ones', () => {
  const recorded = { 'a.js': ['kept', 'lost'], 'b.js': [] };
  expect(findRemovedInterfaceNames({ 'a.js': ['kept', 'added'], 'c.js': [] }, recorded)).toEqual([
    'a.js: lost',
    'b.js',
  ]);
});
