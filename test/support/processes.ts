/** Re-exports the demo's process helpers for tests, and creates temporary folders. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export {
  killAllPrograms,
  runProgramToExit,
  SpawnedProgram,
  type SpawnedProgramReadyMessage,
  spawnProgram,
} from '../../bin/demo/processes.js';

export function scratchFolder(prefix = 'galaxy-'): { path: string; remove(): void } {
  const path = mkdtempSync(join(tmpdir(), prefix));
  return { path, remove: () => rmSync(path, { recursive: true, force: true }) };
}
