/**
 * This folder has what all routes share: authentication, validation, body parsing and error responses.
 *
 * The dependencies available to routes, and the caller's identity. A route file picks what it needs from `ApiDeps`,
 * validates input with zod, calls the domain services and serialises the result. It contains no business logic.
 */

import type { FastifyInstance } from 'fastify';
import type { ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { ReleaseGate } from '../../../protocol/releases/gate.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import type { Accounts } from '../../accounts/accounts.js';
import type { SignInTimes } from '../../accounts/administration/sign-in-times.js';
import type { EmailVerification } from '../../accounts/admission/email-verification.js';
import type { AuditLog } from '../../accounts/audit-log.js';
import type { LinkedIdentities } from '../../accounts/auth/identities.js';
import type { Impersonations } from '../../accounts/auth/impersonations.js';
import type { PasswordResetLinks } from '../../accounts/auth/password-links.js';
import type { ViewerGrant } from '../../accounts/auth/viewer-links.js';
import type { Cleanup } from '../../accounts/cleanup/cleanup.js';
import type { HistoryUse } from '../../accounts/cleanup/history-use.js';
import type { Courses } from '../../accounts/courses/courses.js';
import type { Enrolments } from '../../accounts/courses/enrolments.js';
import type { CourseReports } from '../../accounts/courses/reports.js';
import type { OutgoingMailQueue } from '../../accounts/mail/mail.js';
import type { BroadcastNotifications } from '../../accounts/notifications/broadcasts.js';
import type { Notifications } from '../../accounts/notifications/notifications.js';
import type { OpenIdSignIn } from '../../accounts/openid/sign-in.js';
import type { ShareGrants } from '../../accounts/share-grants.js';
import type { ProxySignIn } from '../../accounts/vouching/proxy-sign-in.js';
import type { DatasetCollectionService } from '../../data/collections/collections.js';
import type { DatasetChecksumService } from '../../data/datasets/checksums.js';
import type { Datasets } from '../../data/datasets/datasets.js';
import type { CustomGenomeBuilds } from '../../data/datasets/genome-builds.js';
import type { ArchiveExports } from '../../data/exports/archive-exports.js';
import type { FileSourceCatalog } from '../../data/file-sources/catalog.js';
import type { UserSources } from '../../data/file-sources/own/user-sources.js';
import type { Histories } from '../../data/histories/histories.js';
import type { ImportedIdResolver } from '../../data/imported/id-resolver.js';
import type { LandingRequests } from '../../data/landings/landings.js';
import type { DataLibraryService } from '../../data/libraries/libraries.js';
import type { GalaxyPageService } from '../../data/pages/pages.js';
import type { IncompleteAnswerMarker } from '../../data/sharing/access.js';
import type { Tours } from '../../data/tours/tours.js';
import type { Uploads } from '../../data/uploads/uploads.js';
import type { SavedVisualizations } from '../../data/visualizations/saved.js';
import type { VisualizationPlugins } from '../../data/visualizations/visualizations.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { InteractiveTools } from '../../jobs/interactive/interactive-tools.js';
import type { JobService } from '../../jobs/job.js';
import type { JobEmailNotifier } from '../../jobs/notices.js';
import type { PublishedResults } from '../../jobs/reuse/published-results.js';
import type { ToolRunRequestService } from '../../jobs/submit/tool-requests.js';
import type { NodeOptions } from '../../options.js';
import type { UserDataLocationDescriber } from '../../status/user-copies.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { ToolShedInstallService } from '../../toolbox/shed/shed-service.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type { AdminDynamicToolService } from '../../toolbox/user-tool/dynamic-tools.js';
import type { UserTools } from '../../toolbox/user-tool/user-tools.js';
import type { Invocations } from '../../workflows/invocations/invocations.js';
import type { WorkflowToolAndDataVersionPinner } from '../../workflows/invocations/requirements.js';
import type { InvocationScheduler } from '../../workflows/invocations/scheduler.js';
import type { StorageCleaner } from '../../workflows/storage/storage-cleaner.js';
import type { Workflows } from '../../workflows/workflows.js';

export interface ApiDeps {
  options: NodeOptions;
  clock: Clock;
  random: Random;
  log: Logger;
  /** Returns the configured base URL for external links, such as in e-mail. Never derived from a request. */
  siteUrl: () => string;
  /** Moves a hosted account back to the user's own node if only that node has the needed tools; see seek-tools.ts. */
  seekTools?: (account: string, needs: readonly ToolOrDataRequirement[]) => Promise<void>;
  /** Returns the names of the other online nodes that have all the tools and data in `needs`. */
  namesOfNodesWith?: (needs: readonly ToolOrDataRequirement[], signal: AbortSignal) => Promise<string[]>;
  /** Name and PeerId of this node, sent in the `X-Galaxy-Node` header of every response. */
  identity: { name: string; peerId: string };
  /** Translates the ids of imported Galaxy servers. Without it, only this network's ids are accepted. */
  importedIds?: ImportedIdResolver | undefined;
  releaseGate: Pick<ReleaseGate, 'require'>;
  accounts: Accounts;
  audit: AuditLog | undefined;
  passwords: PasswordResetLinks;
  verification?: EmailVerification | undefined;
  impersonations: Impersonations;
  identities: LinkedIdentities;
  /** Handles sign-in through OpenID Connect providers. */
  entrance: OpenIdSignIn;
  /** Undefined unless `accounts.proxySignIn` is set. */
  proxySignIn?: ProxySignIn | undefined;
  courses: Courses;
  enrolments: Enrolments;
  courseReports: Pick<CourseReports, 'get'>;
  publishedResults: Pick<PublishedResults, 'findName' | 'listWarnings' | 'listVerdicts'>;
  notifications: Notifications;
  signInTimes: Pick<SignInTimes, 'listLocal' | 'find'>;
  shareGrants: ShareGrants;
  storageCleaner: StorageCleaner;
  broadcasts: BroadcastNotifications;
  mail: Pick<OutgoingMailQueue, 'isOn' | 'send'>;
  histories: Histories;
  cleanup: Pick<Cleanup, 'getNoticeRemainingMs'> | undefined;
  historyUse: HistoryUse | undefined;
  datasets: Datasets;
  checksums: DatasetChecksumService;
  userCopies?: Pick<UserDataLocationDescriber, 'storage' | 'mayMissData'> | undefined;
  collections: DatasetCollectionService;
  uploads: Uploads;
  userSources: UserSources;
  fileSourceCatalog: FileSourceCatalog;
  datatypes: Datatypes;
  genomeBuilds: CustomGenomeBuilds;
  toolbox: Toolbox;
  userTools: UserTools;
  dynamicTools: Pick<AdminDynamicToolService, 'list' | 'get' | 'create' | 'deactivate'>;
  tables: DataTables;
  sheds: Pick<ToolShedInstallService, 'list' | 'get' | 'install' | 'remove' | 'checkForUpdates'> &
    Partial<Pick<ToolShedInstallService, 'installPrograms'>>;
  jobs: JobService;
  /** The interactive tools service. Undefined if interactive tools are disabled. */
  interactive?: InteractiveTools | undefined;
  toolRequests: ToolRunRequestService;
  landings: LandingRequests;
  invocations: Invocations;
  archiveExports: ArchiveExports;
  workflowNeeds?: Pick<WorkflowToolAndDataVersionPinner, 'pin'>;
  scheduler?: Pick<InvocationScheduler, 'whyWaiting'>;
  notices: Pick<JobEmailNotifier, 'ask'>;
  pages: GalaxyPageService;
  workflows: Workflows;
  libraries: DataLibraryService;
  blobs: BlobStore;
  savedVisualizations: SavedVisualizations;
  tours: Pick<Tours, 'list' | 'get' | 'reload'>;
  visualizations: Pick<VisualizationPlugins, 'list' | 'for' | 'get' | 'logo'>;
}

/** The authenticated identity behind a request, set as `request.caller` before the handler runs. */
export interface ApiCaller {
  /** The caller's account id. Undefined for an unauthenticated caller, and for the master key without `run_as`. */
  account: string | undefined;
  /** The view of the caller's account data. Loaded whenever `account` is set. */
  view: AccountView | undefined;
  admin: boolean;
  /** The caller is an administrator whose home is another node, so `view` is a read-only copy. */
  isAway?: true;
  /** The request came through a server outside this institution. */
  isProxied?: boolean;
  /** Whether the request came through a proxy that this owner's placement rules forbid. */
  hasForbiddenProxy?: (owner: string) => boolean;
  /** Set if an administrator is impersonating this user. */
  isActing?: true;
  /** The administrator behind an impersonation or `run_as`. The master key has no account. */
  actingAdmin?: { account: string | undefined };
  /** How the caller was authenticated. `visitor` has an anonymous account; `anonymous` has no account at all. */
  via: 'session' | 'api-key' | 'master-key' | 'visitor' | 'anonymous';
  /** The request id, which is recorded on the jobs that the request creates. */
  request?: string;
  /** The sharing links that the caller has opened. */
  links?: ReadonlySet<string> | undefined;
  /** Set if an external viewer sent the request. It may read only these files. */
  viewerGrant?: ViewerGrant;
  /** Marks the response as incomplete. Absent on public routes and viewer links. */
  markIncomplete?: IncompleteAnswerMarker;
}

export type ApiRouteRegistrar<K extends keyof ApiDeps> = (app: FastifyInstance, deps: Pick<ApiDeps, K>) => void;

declare module 'fastify' {
  interface FastifyRequest {
    caller: ApiCaller;
    /** Replaces the ids of imported servers in the fields of a multipart form, which no hook sees. */
    translateFormIds?: (fields: Record<string, unknown>) => Promise<Record<string, unknown>>;
  }
}
