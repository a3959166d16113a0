/** The arguments of `galaxy-node import galaxy`, and the services that a run uses. */
import { z } from 'zod';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { ImportedServerRegistry } from '../accounts/institution/imported-servers.js';
import type { InstitutionRoleGroupQuotaLogs } from '../accounts/institution/institutions.js';
import type { MultiAccountLibraryServices } from '../data/libraries/library-finder.js';
import type { NetworkClient } from '../network/network-client.js';
import type { GalaxyAccountImporterDeps } from './accounts/account-importer.js';
import type { UserPlanDeps } from './accounts/user-plan.js';
import type { ImportHoldingDeps } from './holding.js';
import type { GalaxySetupDeps } from './setup/setup-context.js';

const path = z.string().min(1).max(4096);

export const importRequestSchema = z.object({
  file: path,
  /** `preview` stops before the first change, with what the administrator is asked to confirm. */
  mode: z.enum(['preview', 'dry-run', 'import']),
  finish: z.boolean().default(false),
  /** Adds to a finished import the library datasets and tools that it lacks. */
  missed: z.boolean().default(false),
  acceptDifferences: z.boolean().default(false),
  /** The most differences of each kind with which the import still finishes. */
  accept: z.record(z.string().max(100), z.number().int().min(0)).default({}),
  rehearsal: z.boolean().default(false),
  /** The addresses or public names to which a rehearsal is limited. */
  only: z.array(path).max(1000).default([]),
  acceptOlder: z.boolean().default(false),
  acceptUnknownSchema: z.boolean().default(false),
  acceptOpenRegistration: z.boolean().default(false),
  inPlace: z.boolean().default(false),
  followLinks: z.array(path).max(100).optional(),
  keepLinked: z.array(path).max(100).optional(),
  root: path.optional(),
  virtualenv: path.optional(),
  paths: z
    .array(z.tuple([path, path]))
    .max(1000)
    .default([]),
  databaseUrl: path.optional(),
  hosts: z.array(path).max(100).default([]),
  mapping: path.optional(),
  /** The command's variables for PostgreSQL and S3, which add to those of the node. */
  environment: z.record(z.string(), z.string()).default({}),
});
export type ImportRequest = z.output<typeof importRequestSchema>;

export const finishRequestSchema = z.object({ server: path.optional() });

/** `done` and `total` are in a unit of the stage's own. */
export type ImportProgress = { doing: string; done: number; total: number };

export interface GalaxyImportDeps
  extends Omit<UserPlanDeps, 'accounts'>,
    Omit<GalaxyAccountImporterDeps, 'store' | 'log'>,
    ImportHoldingDeps,
    GalaxySetupDeps {
  store: KeyValueStore;
  log: AccountLog;
  blobs: BlobStore;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'append'>;
  importedServers: Pick<ImportedServerRegistry, 'discover' | 'list'>;
  network: () => Pick<NetworkClient, 'whenRegistered' | 'whenChecked'>;
  libraryHost: MultiAccountLibraryServices;
  sharedFolder: string | null;
  storageFolders?: readonly string[];
  /** Keeps erasure from rewriting a report while it is written. */
  reportLock: Semaphore;
}
