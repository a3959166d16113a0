import { expect, it, vi } from 'vitest';
import { chooseHeapMb, type HeapSizeInput } from '../../../bin/cli/heap.js';
import { fitAccountCacheToHeap } from '../../../protocol/log/memory-bound.js';

const GiB = 2 ** 30;
const MACHINE: HeapSizeInput = {
  program: 'galaxy-node',
  machineBytes: 64 * GiB,
  heapBytes: 4 * GiB,
  flags: [],
};

it.each<[Partial<HeapSizeInput>, number | undefined]>([
  [{}, 16_384],
  [{ program: 'galaxy-coordinator' }, 32_768],
  [{ machineBytes: 32 * GiB }, 8192],
  [{ machineBytes: 15 * GiB }, undefined],
  [{ flags: ['--no-warnings --max-old-space-size=1024'] }, undefined],
  [{ flags: ['--max_old_space_size=1024'] }, undefined],
  [{ flags: ['--max-old-space-size-percentage=5'] }, undefined],
  [{ flags: ['--max-heap-size=1024'] }, undefined],
])('with %j, the new heap size is %s', (change, heapMb) => {
  expect(chooseHeapMb({ ...MACHINE, ...change })).toBe(heapMb);
});

it('shrinks the default account cache to half of a small heap, and only warns about a chosen size', () => {
  const logger = { info: vi.fn(), warn: vi.fn() };
  expect(fitAccountCacheToHeap(GiB, logger, 4 * GiB)).toBe(GiB);
  expect(fitAccountCacheToHeap(GiB, logger, GiB)).toBe(GiB / 2);
  expect(logger.warn).not.toHaveBeenCalled();
  expect(fitAccountCacheToHeap(3 * GiB, logger, 4 * GiB)).toBe(3 * GiB);
  expect(logger.warn).toHaveBeenCalledOnce();
});
