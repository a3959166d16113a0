/** Remembers the SSH host keys of SFTP file sources. Each source has its own, so forgetting one affects no other. */
import { createHash } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type FileSourceDeps, getStateSubfolder } from './source-access.js';

/** Forgets the keys that this node has remembered for a source, and returns how many there were. */
export async function forgetHostKeys(deps: FileSourceDeps, sourceId: string): Promise<number> {
  const folder = getKeyFolder(deps, sourceId);
  const { length } = await readdir(folder).catch(() => []);
  await rm(folder, { recursive: true, force: true });
  return length;
}

function getKeyFolder(deps: FileSourceDeps, sourceId: string): string {
  return join(getStateSubfolder(deps, 'host-keys'), createHash('sha256').update(sourceId).digest('hex').slice(0, 32));
}
