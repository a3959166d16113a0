/** Tests the rendering of TIFF files. Their pixels are given in test/data/README.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { decodeImagePixels } from '../../../../node/commands/tool-test/image-pixels.js';
import { ToolTestFile } from '../../../../node/commands/tool-test/test-file.js';
import { renderTiffPreview } from '../../../../node/formats/images/tiff-preview.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const read = (name: string) => readFileSync(join(packageRoot(), 'test/data/previews', `${name}.tiff`));
const eachPixel = (colour: (x: number, y: number) => number[]) =>
  Array.from({ length: 40 * 24 }, (_, pixel) => colour(pixel % 40, Math.floor(pixel / 40)));

async function render(name: string) {
  const { png, ...notes } = await renderTiffPreview(read(name));
  const { channels, sample } = await decodeImagePixels(new ToolTestFile(png, name));
  const pixels = eachPixel((x, y) => Array.from({ length: channels }, (_, channel) => sample(y * 40 + x, channel)));
  return { pixels, ...notes };
}

it.each(['lzw', 'tiles', 'planes', 'packbits'])('keeps the colours of %s.tiff', async (name) => {
  const pixels = eachPixel((x, y) => [x * 6, y * 10, (x * y) % 256]);
  expect(await render(name)).toEqual({ pixels, hasMorePages: false, range: undefined });
});

it('looks colours up in a palette', async () => {
  expect((await render('palette')).pixels).toEqual(eachPixel((x) => (x % 2 ? [0, 0, 255] : [255, 0, 0])));
});

it('scales the first page of a 16-bit stack to its own range', async () => {
  const pixels = eachPixel((x) => [Math.round((x * 255) / 39)]);
  expect(await render('stack-16')).toEqual({ pixels, hasMorePages: true, range: [1000, 1195] });
});

it('says why an image is not shown', async () => {
  const huge = read('lzw');
  // The first two entries of the directory are the width and the height.
  for (const at of [10, 22]) huge.writeUInt16LE(60_000, huge.readUInt32LE(4) + at);
  await expect(renderTiffPreview(huge)).rejects.toThrow('60000 × 60000 pixels, which is too large');
  await expect(renderTiffPreview(read('jpeg'))).rejects.toThrow('compression that the preview cannot read');
  await expect(renderTiffPreview(read('lzw').fill(0xff, 100, 200))).rejects.toThrow('is damaged');
  await expect(renderTiffPreview(Buffer.from('text'))).rejects.toThrow('is not a TIFF file');
});
