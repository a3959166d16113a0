/** The built package offers every export, command, option and route that test/data/releases records. */
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';
import {
  findRemovedInterfaceNames,
  PUBLIC_INTERFACE_READERS,
  type PublicInterfaceKind,
  type PublicInterfaceListing,
  RECORDED_RELEASES,
  readDocumentedExports,
  readReleaseRecord,
} from '../../support/releases/interface.js';

/** Files and forms that only the pages of the last release's web client used. The upgrade guide names the forms. */
const OF_FORMER_CLIENT =
  /^galaxy-node \/(static\/(dist\/\*|galaxy-node\/[\w-]+\.js)|dataset\/copy_datasets|workflow\/build_from_current_history)$/;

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
      expect(findRemovedInterfaceNames(current, recorded).filter((name) => !OF_FORMER_CLIENT.test(name))).toEqual([]);
    });
  },
);

it.each(readDocumentedExports())('the documented exports exist: $names', async ({ paths, names }) => {
  const modules = await Promise.all(paths.map((path) => import(join(packageRoot(), path.replace(/js$/, 'ts')))));
  expect(modules.flatMap(Object.keys)).toEqual(expect.arrayContaining(names));
});

it('only the last release is recorded, and in full', () => {
  const aspects = ['modules', 'commands', 'options', 'routes'] as const;
  expect(RECORDED_RELEASES).toEqual(['0.6.0']);
  const sizes = aspects.map((aspect) => Object.keys(readReleaseRecord('0.6.0', aspect)).length);
  expect(sizes).toEqual([11, 187, 189, 586]);
  expect(readDocumentedExports().flatMap(({ paths }) => paths)).toEqual(
    expect.arrayContaining(Object.keys(readReleaseRecord('0.6.0', 'modules'))),
  );
});

it('the comparison reports lost subjects and names, and allows new ones', () => {
  const recorded = { 'a.js': ['kept', 'lost'], 'b.js': [] };
  expect(findRemovedInterfaceNames({ 'a.js': ['kept', 'added'], 'c.js': [] }, recorded)).toEqual([
    'a.js: lost',
    'b.js',
  ]);
});
