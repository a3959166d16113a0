/** Tests the rules that tell an unmounted disk from a rotated one. */
import { expect, it } from 'vitest';
import {
  findOutdatedTarget,
  hasTargetVanished,
  listPathsInUse,
  type TargetFacts,
  type TargetPlace,
  updateKnownTargets,
} from '../../../../../protocol/ops/backup/known-targets.js';

const path = '/srv/backups/galaxy';
const MOUNTED: TargetPlace = {
  ...{ path, realPath: path, mountPoint: '/srv/backups' },
  ...{ disk: 'A', isOnOwnDisk: false, isDedicated: true },
};
const UNMOUNTED = { mountPoint: '/srv', disk: 'srv', isDedicated: false };
const known = updateKnownTargets([], MOUNTED, { series: 'a', lastId: 5 });
const describeFacts = (place: Partial<TargetPlace>, facts: Partial<TargetFacts>): TargetFacts => ({
  ...{ place: { ...MOUNTED, ...place }, known, isListed: true, isBlank: true, series: undefined, lastId: 0 },
  ...facts,
});

it.each<[string, boolean, Partial<TargetPlace>, Partial<TargetFacts>]>([
  ['an empty mount point', true, UNMOUNTED, {}],
  ['another target under the mount point', true, UNMOUNTED, { isBlank: false, series: 'b' }],
  ["a container's mount of the host's empty mount point", true, { disk: 'host', isOnOwnDisk: true }, {}],
  ['the same disk without the target', true, {}, {}],
  ['a blank disk', false, { disk: 'B' }, {}],
  ['a blank disk that has no identity', false, { disk: undefined }, {}],
  ['a disk with another target', false, { disk: 'B' }, { isBlank: false, series: 'b' }],
  ['the target, moved to the disk above', false, UNMOUNTED, { isBlank: false, series: 'a' }],
  ['an empty mount point at a path of 0.5.0', true, UNMOUNTED, { known: [] }],
  ["the data folder's disk at a path of 0.5.0", true, { isOnOwnDisk: true }, { known: [] }],
  ['a blank disk at a path of 0.5.0', false, {}, { known: [] }],
  ['a new path', false, UNMOUNTED, { known: [], isListed: false }],
])('with %s, the target has vanished: %s', (_, hasVanished, place, facts) => {
  expect(hasTargetVanished(describeFacts(place, facts))).toBe(hasVanished);
});

it('an older copy of a target is outdated only on the same disk', () => {
  const older = { isBlank: false, series: 'a', lastId: 4 };
  expect(findOutdatedTarget(describeFacts({}, older))).toContain('snapshot 5');
  expect(findOutdatedTarget(describeFacts({ disk: 'B' }, older))).toBeUndefined();
});

it.each([
  ['aab', 'ab'],
  ['aabb', 'b'],
  ['aaba', 'a'],
  ['aabba', 'ba'],
  ['abab', 'ab'],
  ['aabbaa', 'a'],
  ['abaabaaa', 'ba'],
])('after backups to the paths %s, those in use are %s', (used, inUse) => {
  const record = (all: typeof known, name: string) =>
    updateKnownTargets(all, { ...MOUNTED, path: name, realPath: name }, { series: name, lastId: 1 });
  expect(listPathsInUse([...used].reduce(record, [])).join('')).toBe(inUse);
});
