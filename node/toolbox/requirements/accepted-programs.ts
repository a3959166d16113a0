/**
 * The administrator's decisions to let a tool run with another version of a program than it pins. Each names the version
 * that was found, so it ends when that changes.
 */
import { mkdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../tool-folders.js';
import { programErrors } from './errors.js';
import { getUnpinnedProgramKey, type UnpinnedProgram } from './pinned-versions.js';

const FILE = 'accepted-programs.json';
const acceptedSchema = z.array(
  z.object({ tool: z.string(), name: z.string(), version: z.string().optional(), found: z.string().optional() }),
);
export type AcceptedProgram = z.output<typeof acceptedSchema>[number];

const getKey = (tool: string, program: UnpinnedProgram) => `${getUnpinnedProgramKey(program)} ${tool}`;

export class AcceptedProgramFile {
  private readonly folder: string;
  private known: { stamp: string; keys: ReadonlySet<string> } | undefined;

  constructor(dataFolder: string) {
    this.folder = join(dataFolder, TOOL_PATHS_IN_DATA_FOLDER.installed);
  }

  /** Follows changes of the file at once. A damaged file accepts nothing, and `list` reports it. */
  has(tool: string, program: UnpinnedProgram): boolean {
    try {
      const stats = statSync(join(this.folder, FILE), { throwIfNoEntry: false });
      const stamp = `${stats?.ino} ${stats?.size} ${stats?.ctimeMs}`;
      if (this.known?.stamp !== stamp)
        this.known = { stamp, keys: new Set(this.list().map((one) => getKey(one.tool, one))) };
      return this.known.keys.has(getKey(tool, program));
    } catch {
      return false;
    }
  }

  /** @throws `programs/accepted-unreadable` */
  list(): AcceptedProgram[] {
    const path = join(this.folder, FILE);
    try {
      return acceptedSchema.parse(JSON.parse(readFileSync(path, 'utf8')));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      const reason = error instanceof z.ZodError ? 'it is not a list of programs' : getErrorMessage(error);
      throw programErrors('accepted-unreadable', { path, reason });
    }
  }

  write(accepted: readonly AcceptedProgram[]): void {
    mkdirSync(this.folder, { recursive: true, mode: 0o700 });
    const distinct = new Map(accepted.map((one) => [getKey(one.tool, one), one]));
    writeDurably(this.folder, FILE, `${JSON.stringify([...distinct.values()], null, 2)}\n`);
  }
}
