import { expect, it } from 'vitest';
import { readCgroupLimits } from '../../../../protocol/runtime/machine-size.js';

const GIB = 2 ** 30;
/** What version 1 shows for a group without a limit. */
const V1_UNLIMITED = '9223372036854771712';

function read(own: string, files: Record<string, string | number>) {
  return readCgroupLimits((file) => {
    const content = file === '/proc/self/cgroup' ? own : files[file.replace('/sys/fs/cgroup/', '')];
    return content === undefined ? '' : `${content}\n`;
  });
}

it('takes the lowest limits of a version 2 group and its parents', () => {
  const files = {
    'a/b/c/cpu.max': 'max 100000',
    'a/b/cpu.max': '850000 100000',
    'a/cpu.max': '1600000 100000',
    'a/b/c/memory.max': 'max',
    'a/b/memory.max': 8 * GIB,
    'a/memory.max': 4 * GIB,
    'a/sibling/memory.max': GIB,
  };
  expect(read('0::/a/b/c', files)).toEqual({ cores: 8.5, memoryBytes: 4 * GIB });
  expect(read('0::/a/b/c', { ...files, 'a/b/memory.high': 2 * GIB }).memoryBytes).toBe(2 * GIB);
});

it("takes the lowest limits in each controller's own hierarchy of version 1", () => {
  const files = {
    'cpu/x/y/cpu.cfs_quota_us': -1,
    'cpu/x/y/cpu.cfs_period_us': 100_000,
    'cpu/x/cpu.cfs_quota_us': 300_000,
    'cpu/x/cpu.cfs_period_us': 100_000,
    'memory/a:1/b/memory.limit_in_bytes': V1_UNLIMITED,
    'memory/a:1/memory.limit_in_bytes': 2 * GIB,
  };
  const own = '5:cpuset:/other\n4:memory:/a:1/b\n3:cpu,cpuacct:/x/y\n0::/';
  expect(read(own, files)).toEqual({ cores: 3, memoryBytes: 2 * GIB });
});

it('finds the limits of a container that sees its own group as the root', () => {
  expect(read('0::/', { 'memory.max': GIB, 'cpu.max': '50000 100000' })).toEqual({ cores: 0.5, memoryBytes: GIB });
  const stat = `cache 0\nhierarchical_memory_limit ${GIB}\nhierarchical_memsw_limit ${V1_UNLIMITED}`;
  const files = { 'memory/memory.limit_in_bytes': 2 * GIB, 'memory/memory.stat': stat };
  expect(read('4:memory:/docker/1f', files).memoryBytes).toBe(GIB);
});

it('finds no limit without control groups', () => {
  expect(read('', {})).toEqual({ cores: Infinity, memoryBytes: Infinity });
});
