/** What the job manager needs from the rest of the node. */

import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { ToolCredentials } from '../../accounts/tool-credentials/tool-credentials.js';
import type { UrlSecrets } from '../../accounts/url-secrets/url-secrets.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type { CollectionOperationRunnerDeps } from '../collection-ops/operator.js';
import type { DataManagers } from '../data-managers/data-managers.js';
import type { JobRouterDeps } from '../dispatch/router.js';
import type { ToolProgramResolver } from '../dispatch/run-sandbox.js';
import type { JobTrackerDeps } from '../dispatch/tracker.js';
import type { HomeNodeJobReportClient } from '../handover/outbox.js';
import type { JobIsolation } from '../isolation/job-isolation.js';
import type { PublishedResultSource } from '../reuse/reuser.js';
import type { JobExecutor } from '../run-spec.js';
import type { JobSubmitterDeps } from '../submit/submitter.js';

export interface JobManagerDeps
  extends Omit<JobRouterDeps, 'executor'>,
    Pick<CollectionOperationRunnerDeps, 'datatypes'>,
    Pick<JobSubmitterDeps, 'releaseGate'>,
    Pick<JobTrackerDeps, 'confinement' | 'refresher' | 'exportTransfers' | 'historyImporter' | 'describeJob'> {
  log: AccountLog;
  store: KeyValueStore;
  leases: AccountLogWriteLeaseSource;
  blobs: Pick<BlobStore, 'has' | 'adopt' | 'path' | 'read' | 'put' | 'onAdded' | 'keep' | 'room' | 'verify'>;
  toolbox: Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions' | 'siteDatatypes'> &
    Partial<Pick<Toolbox, 'expand'>>;
  tables: Pick<DataTables, 'table' | 'untilCurrent'>;
  /** Resolves the environment in which a tool runs, and rejects tools whose programs are not installed. */
  programs: ToolProgramResolver | undefined;
  /** This node's tools and reference data. Without them, reference data is not identified and missing tools fail jobs. */
  capabilities: ToolAndDataRequirementChecker | undefined;
  isolation: JobIsolation | undefined;
  toolCredentials?: Pick<ToolCredentials, 'buildEnvironment'> | undefined;
  secrets: UrlSecrets | undefined;
  reuse: PublishedResultSource | undefined;
  dataManagers: DataManagers | undefined;
  /** How long an interactive tool may run. */
  interactiveWalltimeMs?: number;
  executor: JobExecutor;
  home: HomeNodeJobReportClient;
  /** Throws if the account has no storage quota left for new outputs. */
  requireRoom: (account: string) => Promise<void>;
  /** Fetches a blob to this node. Rejects if no holder is reachable. `from` is a peer known to have the blob. */
  bringBlob: (account: string, blob: string, signal: AbortSignal, from?: string, size?: number) => Promise<void>;
  /** Returns the free space on the folder's disk. Tests override it to simulate a full disk. */
  freeBytes?: (folder: string) => Promise<number>;
  /** Returns this node's display name. */
  nodeName?: () => string;
  clock: Clock;
  logger: Logger;
  ids: { next(): string };
  /** Derives the id of a job's output from the job id and the output's name. */
  derivedId: (parent: string, name: string) => string;
}
