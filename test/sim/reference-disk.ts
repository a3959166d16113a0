/** Reads reference data synchronously, because the simulated clock does not wait for the machine's thread pool. */
import { hash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import type { ReferenceDataFileSystem } from '../../node/toolbox/data-tables/line-files.js';

export const referenceDisk: ReferenceDataFileSystem = {
  stat: async (path) => statSync(path, { throwIfNoEntry: false }),
  list: async (folder) => (existsSync(folder) ? readdirSync(folder) : []),
  hash: async (file) => hash('sha256', readFileSync(file)),
};
