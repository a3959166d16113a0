/** The request, result and dependencies of `galaxy-node export`. */
import { isAbsolute } from 'node:path';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Accounts } from '../../accounts/accounts.js';
import type { RemoteUserAdministrationClient } from '../../accounts/administration/remote-users.js';
import type { AuditLog } from '../../accounts/audit-log.js';
import type { Datasets } from '../../data/datasets/datasets.js';
import type { MultiLogDataLibraryView } from '../../data/libraries/library-view.js';
import type { ExportArchiveFile } from '../../data/model-store/export.js';
import type { GalaxyPageService } from '../../data/pages/pages.js';
import type { WorkflowExportDeps } from '../../workflows/editing/exported.js';
import type { Workflows } from '../../workflows/workflows.js';
import type { ExportToolLookup } from './secrets.js';

export const userExportRequestSchema = z.object({
  folder: z.string().max(4096).refine(isAbsolute, 'must be an absolute path'),
  since: z.number().int().min(0).max(8.64e15).optional(),
  users: z.array(z.string().max(320)).max(1000).default([]),
  includeDeleted: z.boolean().default(false),
  includeUnconfirmed: z.boolean().default(false),
});
export type UserExportRequest = z.output<typeof userExportRequestSchema>;

export interface UserExportResult {
  manifest: string;
  /** False if a further run may bring more. */
  isComplete: boolean;
  counts: Record<
    'users' | 'archives' | 'workflows' | 'bytes' | 'restrictions' | 'omitted' | 'problems' | 'unconfirmed',
    number
  >;
  /** The number of files that an earlier run had written. */
  reused: number;
  text: string[];
}

export interface UserExportDeps {
  node: string;
  clock: Pick<Clock, 'now'>;
  accounts: Pick<Accounts, 'homed' | 'roles' | 'quotas' | 'isAdmin' | 'refreshRights'>;
  audit: Pick<AuditLog, 'record'>;
  datasets: Pick<Datasets, 'allItems' | 'findGoneIntermediates' | 'get' | 'open' | 'peeks'>;
  workflows: Pick<Workflows, 'definition'>;
  toolbox: ExportToolLookup;
  pages: Pick<GalaxyPageService, 'list'>;
  /** Undefined on a standalone node, whose users are all its own. */
  userHomes:
    | Pick<RemoteUserAdministrationClient, 'isOwnUser' | 'isAdministeredElsewhere' | 'fetch' | 'fetchAll'>
    | undefined;
  /** The folders that the node manages or shows to users. */
  reservedFolders: readonly string[];
  hideFromJobs(folder: string): void;
  ownerOf(dataset: string): Promise<string | undefined>;
  isErased(account: string): boolean;
  /** Whether this node's copy of the institution's roles may be outdated. */
  areRolesUnconfirmed(): boolean;
  placementOf(account: string): Promise<{ isLocalOnly: boolean; maySendTo: readonly string[] | null }>;
  listOwnLibraries(): Promise<MultiLogDataLibraryView[]>;
  toolsOf(view: AccountView): WorkflowExportDeps;
  streamArchive(view: AccountView, members: ExportArchiveFile[], signal: AbortSignal): AsyncIterable<Uint8Array>;
}
