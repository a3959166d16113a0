/** Hashes a folder's contents, so that tests can check that nothing changed. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns each file's hash by relative path. Folders and sockets are recorded by name and type only. */
export function hashFilesInFolder(folder: string): Record<string, string> {
  const found: Record<string, string> = {};
  const entries = readdirSync(folder, { withFileTypes: true, recursive: true });
  for (const entry of entries) {
    const path = join(entry.parentPath, entry.name);
    const content = entry.isFile() ? readFileSync(path) : Buffer.from(entry.isDirectory() ? 'folder' : 'special');
    found[path.slice(folder.length + 1)] = createHash('sha256').update(content).digest('hex');
  }
  return found;
}
