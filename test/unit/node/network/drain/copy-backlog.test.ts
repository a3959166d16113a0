import { expect, it, vi } from 'vitest';
import { CopyBacklog } from '../../../../../node/network/drain/copy-backlog.js';

it('waits for every blob with only a window in memory, and counts them all', async () => {
  const lacking = new Set('abcdefgh');
  const backlog = new CopyBacklog(3);
  const waits: [string, number][] = [];
  async function* listLacking() {
    for (const blob of lacking) yield { blob, size: 10 };
  }
  await backlog.workOff(listLacking, async () => {
    waits.push([[...backlog.window.keys()].join(''), backlog.progress.objects]);
    // The replicator also copies blobs outside the window.
    for (const blob of [...backlog.window.keys(), 'e']) lacking.delete(blob);
    backlog.window.clear();
  });
  expect(waits).toEqual([
    ['abc', 8],
    ['dfg', 5],
    ['h', 1],
  ]);
  expect(backlog.progress).toEqual({ objects: 0, bytes: 0, bytesDone: 80, bytesTotal: 80 });
});

it('looks up a large window in parts, and misses no blob', () => {
  const backlog = new CopyBacklog();
  for (let blob = 0; blob < 8000; blob++) backlog.window.set(String(blob), 1);
  const isPresent = vi.fn((blob: string) => blob !== '7999');
  backlog.dropAbsent(isPresent);
  expect(isPresent.mock.calls.length).toBeLessThan(8000);
  backlog.dropAbsent(isPresent);
  expect(backlog.window.size).toBe(7999);
});
