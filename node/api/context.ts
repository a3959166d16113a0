/**
 * What route files may use, and who is calling. Route files take `Pick<ApiDeps, …>` of what they need, validate with
 * zod, call core, and shape the answer; they decide nothing.
 */

import type { FastifyInstance } from 'fastify';
import type { AccountView } from '../../protocol/account/records.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logger.js';
import type { Random } from '../../protocol/runtime/random.js';
import type { Accounts } from '../accounts/accounts.js';
import type { Identities } from '../accounts/identities.js';
import type { Impersonations } from '../accounts/impersonations.js';
import type { PasswordLinks } from '../accounts/password-links.js';
import type { Checksums } from '../datasets/checksums.js';
import type { Collections } from '../datasets/collections.js';
import type { Datasets } from '../datasets/datasets.js';
import type { Datatypes } from '../datasets/datatypes.js';
import type { GenomeBuilds } from '../datasets/genome-builds.js';
import type { Uploads } from '../datasets/uploads.js';
import type { Histories } from '../histories/histories.js';
import type { InteractiveTools } from '../interactive/interactive-tools.js';
import type { Invocations } from '../invocations/invocations.js';
import type { JobService } from '../jobs/job.js';
import type { JobNotices } from '../jobs/notices.js';
import type { ToolRequests } from '../jobs/tool-requests.js';
import type { Landings } from '../landings/landings.js';
import type { Libraries } from '../libraries/libraries.js';
import type { Mail } from '../mail/mail.js';
import type { Broadcasts } from '../notifications/broadcasts.js';
import type { Notifications } from '../notifications/notifications.js';
import type { Entrance } from '../openid/entrance.js';
import type { NodeOptions } from '../options.js';
import type { Pages } from '../pages/pages.js';
import type { ShedService } from '../shed/shed-service.js';
import type { DataTables } from '../toolbox/data-tables/data-tables.js';
import type { Toolbox } from '../toolbox/tool.js';
import type { DynamicTools } from '../toolbox/user-tool/dynamic-tools.js';
import type { UserTools } from '../toolbox/user-tool/user-tools.js';
import type { Tours } from '../tours/tours.js';
import type { SavedVisualizations } from '../visualizations/saved.js';
import type { Visualizations } from '../visualizations/visualizations.js';
import type { Workflows } from '../workflows/workflows.js';

export interface ApiDeps {
  options: NodeOptions;
  clock: Clock;
  random: Random;
  log: Logger;
  /** Where browsers reach this Galaxy: for what is read outside of it, such as e-mail. No request has a say in it. */
  siteUrl: () => string;
  /** Name and PeerId of this node; every answer carries `X-Galaxy-Node`. */
  identity: { name: string; peerId: string };
  accounts: Accounts;
  passwords: PasswordLinks;
  impersonations: Impersonations;
  identities: Identities;
  entrance: Entrance;
  notifications: Notifications;
  broadcasts: Broadcasts;
  mail: Pick<Mail, 'isOn' | 'send'>;
  histories: Histories;
  datasets: Datasets;
  checksums: Checksums;
  collections: Collections;
  uploads: Uploads;
  datatypes: Datatypes;
  genomeBuilds: GenomeBuilds;
  toolbox: Toolbox;
  userTools: UserTools;
  dynamicTools: Pick<DynamicTools, 'list' | 'get' | 'create' | 'deactivate'>;
  tables: DataTables;
  sheds: Pick<ShedService, 'list' | 'get' | 'install' | 'remove' | 'newest'>;
  jobs: JobService;
  /** Absent while they are switched off. */
  interactive?: InteractiveTools | undefined;
  toolRequests: ToolRequests;
  landings: Landings;
  invocations: Invocations;
  notices: Pick<JobNotices, 'ask'>;
  pages: Pages;
  workflows: Workflows;
  libraries: Libraries;
  blobs: BlobStore;
  savedVisualizations: SavedVisualizations;
  tours: Pick<Tours, 'list' | 'get' | 'reload'>;
  visualizations: Pick<Visualizations, 'list' | 'for' | 'get' | 'logo'>;
}

/** Set on each request before its handler runs (`request.caller`). */
export interface Caller {
  /** Undefined: nobody, or the master key without `run_as`. */
  account: string | undefined;
  /** The caller's own things; loaded when `account` is set. */
  view: AccountView | undefined;
  admin: boolean;
  /** An administrator acts as this account's owner. */
  isActing?: true;
  /** `visitor`: somebody with a history, who has not signed up. */
  via: 'session' | 'api-key' | 'master-key' | 'visitor' | 'anonymous';
  /** The id of the request, which its jobs carry. */
  request?: string;
}

export type Routes<K extends keyof ApiDeps> = (app: FastifyInstance, deps: Pick<ApiDeps, K>) => void;

declare module 'fastify' {
  interface FastifyRequest {
    caller: Caller;
  }
}
