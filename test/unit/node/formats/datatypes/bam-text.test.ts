import { expect, it } from 'vitest';
import { readBamAsSam } from '../../../../../node/formats/datatypes/bam-text.js';
import { compressBgzfBlock } from '../../../../../node/formats/datatypes/bgzf-reader.js';

it('gives up on a BAM file that continues with empty blocks', async () => {
  const empty = compressBgzfBlock(Buffer.alloc(0));
  let blocksLeft = 10_000;
  async function* stream() {
    yield compressBgzfBlock(Buffer.from('BAM\x01\0\0\0\0\0\0\0\0'));
    for (; blocksLeft > 0; blocksLeft--) yield empty;
  }
  expect(await readBamAsSam({ size: 2 ** 30, stream }, 1000)).toEqual({ text: '', cut: 'damage' });
  expect(blocksLeft).toBeGreaterThan(0);
});
