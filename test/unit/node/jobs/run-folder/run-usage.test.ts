import { expect, it } from 'vitest';
import { parseRunUsage } from '../../../../../node/jobs/run-folder/run-usage.js';

const MIB = 2 ** 20;

const totals = (children: string, readBytes = 0, writtenBytes = 0) =>
  `0m9.000s 0m9.000s\n${children}\nio rchar: 7 read_bytes: ${readBytes} write_bytes: ${writtenBytes} cancelled_write_bytes: 5\n`;
const BEFORE = totals('1m0.500s 0m0.250s', 1000 * MIB, 1000 * MIB);
const after = (readMib: number, writtenMib: number) =>
  totals('2m1.500s 0m0.750s', (1000 + readMib) * MIB, (1000 + writtenMib) * MIB);
const cgroupV2 = (peakMib: number, fileMib: number) =>
  `cpu usage_usec 70000000 user_usec 1\npeak ${peakMib * MIB}\nmemory anon 0 file ${fileMib * MIB} kernel ${2 * MIB} slab 9\n`;

it.each([
  ['nothing', '', {}],
  ['only the totals before the tool', BEFORE, {}],
  ["the growth of the children's time", BEFORE + after(0, 0), { cpuSeconds: 61.5 }],
  ['times with a decimal comma', `${totals('0m0,000s 0m0,000s')}${totals('0m1,250s 0m 0,25s')}`, { cpuSeconds: 1.5 }],
  [
    'the last whole sample of a supervisor that was killed',
    `${BEFORE}sample 1024 10\nsample 2048 250\nsample 3`,
    { cpuSeconds: 2.5, memoryPeakBytes: 2 * MIB },
  ],
  [
    'a peak of cgroup v2 between two samples, without the cached files',
    `${BEFORE}sample 1024 10\n${after(0, 0)}${cgroupV2(502, 300)}`,
    { cpuSeconds: 70, memoryPeakBytes: 200 * MIB },
  ],
  [
    'no memory for the cache of files that were deleted',
    `${BEFORE}sample 1024 10\n${after(100, 400)}${cgroupV2(502, 0)}`,
    { cpuSeconds: 70, memoryPeakBytes: MIB },
  ],
  ['no peak of a control group if the kernel counts no I/O', cgroupV2(502, 0), { cpuSeconds: 70 }],
  [
    'the files of cgroup v1',
    `${BEFORE}${after(10, 0)}nanoseconds 80000000000\npeak ${64 * MIB}\nmemory cache ${12 * MIB} rss 0\nkernel ${2 * MIB}\n`,
    { cpuSeconds: 80, memoryPeakBytes: 50 * MIB },
  ],
  ['no figure from other text', 'sample -1 1e99\nsample\npeak Infinity\n', {}],
])('reads %s', (_, text, usage) => {
  expect(parseRunUsage(text)).toEqual(usage);
});
