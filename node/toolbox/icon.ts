/** Loads tool icons: `<icon src="static/icon.png"/>` names a file relative to the wrapper. */
import { readFile, realpath, stat } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import type { Tool } from './tool.js';

const BYTES_MAX = 2 ** 20;
const PNG = Buffer.from([0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a]);

/** Reads a tool's icon. Returns undefined unless the wrapper names a PNG file inside its own folder. */
export async function readToolIcon({ file, icon }: Pick<Tool, 'file' | 'icon'>): Promise<Buffer | undefined> {
  if (!icon || icon.includes('\0')) return undefined;
  try {
    const folder = await realpath(dirname(file));
    const path = await realpath(join(folder, icon));
    const found = await stat(path);
    if (!path.startsWith(folder + sep) || !found.isFile() || found.size > BYTES_MAX) return undefined;
    const bytes = await readFile(path);
    return bytes.subarray(0, PNG.length).equals(PNG) ? bytes : undefined;
  } catch {
    return undefined;
  }
}
