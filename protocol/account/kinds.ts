/** All record kinds of the account log. To add one, create a file under `kinds/` and list it here. */

import type { JsonObject } from './entry.js';
import { deepCopyJson } from './json.js';
import type { BaseRecord, RecordKindDefinition } from './kind.js';
import { accountKind, apiKeyKind, revokedSessionKind } from './kinds/account.js';
import { collectionKind } from './kinds/collection.js';
import { datasetKind } from './kinds/dataset.js';
import { genomeBuildKind } from './kinds/genome-build.js';
import { historyKind } from './kinds/history.js';
import { openIdIdentityKind } from './kinds/identity.js';
import { impersonationKind } from './kinds/impersonation.js';
import { invocationKind } from './kinds/invocation.js';
import { jobKind } from './kinds/job.js';
import { jobEmailRequestKind } from './kinds/job-notice.js';
import { landingRequestKind } from './kinds/landing.js';
import { libraryFolderKind, libraryKind } from './kinds/library.js';
import { libraryEditKind, libraryLinkKind } from './kinds/library-parts.js';
import { notificationKind } from './kinds/notification.js';
import { pageKind, pageRevisionKind } from './kinds/page.js';
import { groupKind, institutionRoleKind, quotaKind } from './kinds/rights.js';
import { sharingRoleKind } from './kinds/role.js';
import { toolRequestKind } from './kinds/tool-request.js';
import { handedOverUploadKind } from './kinds/upload.js';
import { userToolKind } from './kinds/user-tool.js';
import { visualizationKind, visualizationRevisionKind } from './kinds/visualization.js';
import { workflowKind, workflowVersionKind } from './kinds/workflow.js';

export const RECORD_KIND_DEFINITIONS = {
  account: accountKind,
  key: apiKeyKind,
  session: revokedSessionKind,
  identity: openIdIdentityKind,
  impersonation: impersonationKind,
  notification: notificationKind,
  history: historyKind,
  dataset: datasetKind,
  collection: collectionKind,
  job: jobKind,
  jobNotice: jobEmailRequestKind,
  toolRequest: toolRequestKind,
  landing: landingRequestKind,
  userTool: userToolKind,
  upload: handedOverUploadKind,
  page: pageKind,
  pageRevision: pageRevisionKind,
  role: sharingRoleKind,
  visualization: visualizationKind,
  visualizationRevision: visualizationRevisionKind,
  library: libraryKind,
  libraryFolder: libraryFolderKind,
  libraryLink: libraryLinkKind,
  libraryEdit: libraryEditKind,
  workflow: workflowKind,
  workflowVersion: workflowVersionKind,
  invocation: invocationKind,
  genomeBuild: genomeBuildKind,
  institutionRole: institutionRoleKind,
  group: groupKind,
  quota: quotaKind,
};

export type RecordKind = keyof typeof RECORD_KIND_DEFINITIONS;
export type RecordsByKind = { [K in RecordKind]: RecordOf<(typeof RECORD_KIND_DEFINITIONS)[K]> };

type RecordOf<D extends { record?: unknown }> = NonNullable<D['record']>;

/** Returns the definition of a record kind, or undefined for a kind that a newer version introduced. */
export function getRecordKind(kind: string): RecordKindDefinition<BaseRecord> | undefined {
  return Object.hasOwn(RECORD_KIND_DEFINITIONS, kind)
    ? (RECORD_KIND_DEFINITIONS[kind as RecordKind] as unknown as RecordKindDefinition<BaseRecord>)
    : undefined;
}

/** Returns a copy of the default field values of a record kind. */
export function getRecordDefaults(kind: string): JsonObject {
  return deepCopyJson((getRecordKind(kind)?.defaults ?? {}) as JsonObject) as JsonObject;
}
