/**
 * Tests how resource limits are detected and applied. A temporary folder replaces the cgroup file system;
 * fault-matrix.test.ts uses real cgroups.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { JOB_CGROUPS_DROP_IN } from '../../../../bin/install/service-files.js';
import { getJobRunFolderPaths, type JobRunSpec } from '../../../../node/jobs/run-spec.js';
import {
  applyResourceLimits,
  buildContainerOomCheck,
  detectResourceLimitBackend,
} from '../../../../node/jobs/runners/resource-limits.js';

let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'galaxy-bounds-'));
  mkdirSync(join(root, 'service/node'), { recursive: true });
  writeFileSync(join(root, 'service/cgroup.controllers'), 'cpu io memory pids\n');
  writeFileSync(join(root, 'prlimit'), '', { mode: 0o755 });
});

afterEach(() => rmSync(root, { recursive: true, force: true }));

const CGROUP_V1_MEMBERSHIP = '3:pids:/\n2:memory:/in\n1:cpu,cpuacct:/\n';

it('selects the best available resource limit backend, starting from the configured one', () => {
  const detect = (own: string, best?: 'prlimit' | 'none', path = root) =>
    detectResourceLimitBackend({ root, own, path }, best).by;
  expect(detect('0::/service/node\n')).toBe('cgroup v2');
  expect(readFileSync(join(root, 'service/cgroup.subtree_control'), 'utf8')).toBe('+memory +pids +cpu');
  expect(detect('0::/service\n')).toBe('prlimit');
  expect(detect(CGROUP_V1_MEMBERSHIP)).toBe('prlimit');
  for (const folder of ['pids', 'memory/in', 'cpu']) mkdirSync(join(root, folder), { recursive: true });
  expect([
    detect(CGROUP_V1_MEMBERSHIP),
    detect(CGROUP_V1_MEMBERSHIP, 'prlimit'),
    detect(CGROUP_V1_MEMBERSHIP, 'none'),
    detect('', undefined, ''),
  ]).toEqual(['cgroup v1', 'prlimit', 'none', 'none']);
});

it('gives a run on cgroup v1 a fifth of the default 1024 CPU shares', () => {
  const [memory, pids, cpu] = [join(root, 'memory'), join(root, 'pids'), join(root, 'cpu')];
  const bounds = { by: 'cgroup v1', memory, pids, cpu };
  applyResourceLimits({ folder: '/jobs/j-1', bounds, limits: { walltimeMs: null } } as JobRunSpec);
  expect(readdirSync(cpu).map((group) => readFileSync(join(cpu, group, 'cpu.shares'), 'utf8'))).toEqual(['205']);
});

it("creates a cgroup v2 group with the run's limits, and a script that enters it", () => {
  const folder = join(root, 'service');
  const limits = { walltimeMs: null, memoryMbMax: 64, coresMax: 1.5, processesMax: 20 };
  const { enter, after } = applyResourceLimits({
    folder: '/jobs/j-1',
    bounds: { by: 'cgroup v2', folder },
    limits,
  } as JobRunSpec);
  const group = join(folder, readdirSync(folder).find((name) => name.startsWith('galaxy-j-1-')) ?? '');
  const written = ['memory.max', 'memory.swap.max', 'cpu.max', 'pids.max', 'cpu.weight'].map((file) =>
    readFileSync(join(group, file), 'utf8'),
  );
  expect(written).toEqual([String(64 * 2 ** 20), '0', '150000', '20', '20']);
  expect([enter, after, existsSync(group)]).toEqual([
    expect.stringContaining(`${group}/cgroup.procs`),
    expect.stringContaining('memory.events'),
    true,
  ]);
});

it("uses the group beside the unit's, and enables no controller where systemd starts the node", () => {
  const folder = join(root, 'slice', /mkdir -p ([\w-]+)/.exec(JOB_CGROUPS_DROP_IN)?.[1] ?? '');
  for (const group of [folder, join(root, 'slice/unit')]) {
    mkdirSync(group, { recursive: true });
    writeFileSync(join(group, 'cgroup.controllers'), 'cpu memory pids\n');
  }
  expect(detectResourceLimitBackend({ root, own: '0::/slice/unit\n', path: '' })).toEqual({ by: 'cgroup v2', folder });
  expect(readdirSync(join(root, 'slice/unit'))).toEqual(['cgroup.controllers']);
});

it.each([0, 1])("fails a container's run only if its cgroup counts an out-of-memory kill: %i", (kills) => {
  mkdirSync(getJobRunFolderPaths(root).temporary, { recursive: true });
  writeFileSync(join(root, 'service/memory.events'), `max 7\noom_kill ${kills}\n`);
  const { inside, hooks } = buildContainerOomCheck(root, join(root, 'service'));
  const [status] = [inside, hooks.after].map((code) => spawnSync('sh', ['-c', code], { cwd: root }).status);
  expect([status, existsSync(join(root, 'memory'))]).toEqual(kills ? [137, true] : [0, false]);
});
