import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readZipFiles } from '../../node/formats/archives/zip.js';

/** Returns the text of each file in a zip archive, by path. */
export async function readZipTexts(zip: Buffer): Promise<Record<string, string>> {
  const folder = await mkdtemp(join(tmpdir(), 'zip-'));
  const file = join(folder, 'some.zip');
  await writeFile(file, zip);
  const found: Record<string, string> = {};
  for await (const { path, content } of readZipFiles(file)) {
    const chunks: Buffer[] = [];
    for await (const chunk of content) chunks.push(chunk);
    found[path] = Buffer.concat(chunks).toString();
  }
  await rm(folder, { recursive: true });
  return found;
}
