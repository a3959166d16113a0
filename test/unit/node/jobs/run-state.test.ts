import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { buildUniqueJobRunName } from '../../../../node/jobs/run-folder/run-name.js';
import {
  describeJobRunStateCorruption,
  getJobRunStateFolder,
  persistJobRunState,
  readPersistedJobRunState,
  removeJobRunFolders,
} from '../../../../node/jobs/run-folder/run-state.js';
import type { JobRunSpec, JobRunWorkload } from '../../../../node/jobs/run-spec.js';
import type { DatasetDiscoveryRule } from '../../../../node/toolbox/tool.js';
import { TEST_ENTRY_POINT } from './interactive/spec.js';

const root = mkdtempSync(join(tmpdir(), 'run-state-'));
const folder = join(root, 'j-1');
mkdirSync(getJobRunStateFolder(folder));
afterAll(() => rmSync(root, { recursive: true }));

const rule: Required<DatasetDiscoveryRule> = {
  fixedFormat: 'bed',
  ...{ pattern: '.*', directory: '', format: 'txt', genomeBuild: 'hg38', sortBy: 'name', sortReverse: false },
  ...{ recurse: true, matchRelativePath: false, visible: true, assignPrimary: false },
  ...{ sortNumeric: false, fromProvidedMetadata: false },
};
const work: Required<Omit<Extract<JobRunWorkload, { kind: 'command' }>, 'credentials'>> = {
  validates: true,
  copiesInputs: true,
  hasWrapperEnvironment: true,
  textInputs: ['/a'],
  storageProbes: ['/disk/blobs-1/ab/blob'],
  ...{ kind: 'command', sharedHome: '/home', setUp: 'true', environment: { A: 'b' } },
  renamedPrograms: { picard: 'PicardCommandLine' },
  isolation: {
    bubblewrap: { program: '/usr/bin/bwrap', ignoresSignals: true, disablesUserNamespaces: false },
    rules: [{ path: '/data', access: 'hidden' }],
    blobs: ['/data/blobs/ab/blob'],
  },
  batchIsolation: { isRequired: true, rules: [{ path: '/data', access: 'hidden' }], blobs: [] },
  command: {
    ...{ script: 'true', commandLine: 'true', versionScript: 'echo 1', home: 'shared', confine: 'sandbox' },
    ...{ configFiles: [{ path: '/c', text: '' }], environment: {}, providedMetadataFile: 'galaxy.json' },
    entryPoints: [TEST_ENTRY_POINT],
    failureRules: [
      { when: 'exit-code', from: -1, to: 1e20, level: 'fatal_oom', description: '' },
      { when: 'output', source: 'both', pattern: '.', level: 'log', description: '' },
    ],
  },
  outputs: [{ name: 'o', file: '/o', extension: 'auto', metadata: { names: ['a', null] }, discover: [rule] }],
  collections: [{ name: 'c', collectionType: 'list', discover: [rule] }],
  links: [{ path: '/a', target: '/b', stays: { name: 'a', size: 0, changedAt: 1.5 } }],
  place: {
    ...{ kind: 'container', engine: 'podman', image: 'lab', reads: ['/b'], engineEnvironment: {} },
    ...{ pull: false, network: false, limits: true, confined: true },
  },
};
const spec: Required<JobRunSpec> = {
  isOnVolunteer: true,
  account: 'account',
  indexSandbox: work.isolation,
  datatypes: [{ extension: 'plate', parent: 'tabular' }],
  request: 'ticket-4711',
  localPath: folder,
  ...{ job: 'j', attempt: 1, folder, work, cores: 1, memoryMb: 100, slots: 0 },
  limits: { walltimeMs: null, logBytesMax: 1, killGraceMs: 1, fetchBytesMax: 0, coresMax: 0.5, privateHosts: [] },
  batch: { system: 'slurm', gpus: 0, arguments: [] },
  bounds: { by: 'cgroup v2', folder: '/group' },
  facts: { commandLine: 'true', inputBlobs: { d: 'b' }, epoch: 0 },
};

function readBack(changes: object): JobRunSpec | undefined {
  persistJobRunState({ spec: { ...spec, ...changes }, machineBoot: '', givenAt: 0 });
  return readPersistedJobRunState(folder)?.spec;
}

describe('a run saved on disk', () => {
  it.each<[string, object]>([
    ['a container', {}],
    ['a sandbox', { work: { ...work, place: { kind: 'sandbox', reads: [] } } }],
    ['cgroup v1', { bounds: { by: 'cgroup v1', memory: '/m', pids: '/p', cpu: '/c' } }],
    ['prlimit', { bounds: { by: 'prlimit', program: '/prlimit' } }],
    ['fields of another version', { more: 1, work: { ...work, more: 2 } }],
  ])('is read back unchanged, with %s', (_case, changes) => {
    expect(readBack(changes)).toEqual({ ...spec, ...changes });
  });

  it('is readable even if it had numbers that JSON cannot represent', () => {
    const endless = Number.POSITIVE_INFINITY;
    expect(readBack({ memoryMb: endless, limits: { ...spec.limits, memoryMbMax: endless } })?.limits).toEqual(
      spec.limits,
    );
  });

  it.each<[string, object]>([
    ['a command without rules', { work: { ...work, command: { script: 'true' } } }],
    ['an output without a file', { work: { ...work, outputs: [{ name: 'o', extension: 'txt' }] } }],
    ['an unknown engine', { work: { ...work, place: { ...work.place, engine: 'rm' } } }],
    ['a control group without a folder', { bounds: { by: 'cgroup v2' } }],
    ['no limits', { limits: {} }],
  ])('is rejected with %s, naming the invalid field', (_case, changes) => {
    expect(readBack(changes)).toBeUndefined();
    expect(describeJobRunStateCorruption(folder)).toMatch(
      new RegExp(`^the job's run.json is invalid at spec.${Object.keys(changes)[0]}`),
    );
  });

  it('has a name that is stable across releases', () => {
    expect(buildUniqueJobRunName('j-1', 'abc')).toBe('galaxy-j-1-ba7816bf');
  });
});

it('removes a run completely without following its links', async () => {
  const place = join(root, 'removed');
  const [theirs, full, linked] = [join(place, 'theirs'), join(place, 'a-1'), join(place, 'b-1')];
  for (const one of [theirs, join(full, 'working', 'deep'), getJobRunStateFolder(full)])
    mkdirSync(one, { recursive: true });
  for (const one of [theirs, full, join(full, 'working', 'deep')]) writeFileSync(join(one, 'file'), '');
  for (const link of [linked, join(full, 'outputs')]) symlinkSync(theirs, link);
  for (const run of [full, linked]) await removeJobRunFolders(run);
  expect(readdirSync(place, { recursive: true }).sort()).toEqual(['theirs', 'theirs/file']);
});
