/** All record kinds of the account log. To add one, create a file under `kinds/` and list it here. */

import type { JsonObject } from './entry.js';
import { deepCopyJson } from './json.js';
import type { AccountLogRecordBase, AccountRecordKindDefinition } from './kind.js';
import { accountKind, apiKeyKind, revokedSessionKind } from './kinds/account.js';
import { cleanupClockKind, cleanupItemKind, cleanupNoticeKind, cleanupRuleKind } from './kinds/cleanup.js';
import { collectionKind } from './kinds/collection.js';
import { courseRecordKind, enrolmentRecordKind } from './kinds/course.js';
import { datasetRecordKind } from './kinds/dataset.js';
import { exportRecordKind } from './kinds/export.js';
import { institutionKeyKind, userSourceKind } from './kinds/file-source.js';
import { customGenomeBuildRecordKind } from './kinds/genome-build.js';
import { historyKind } from './kinds/history.js';
import { openIdIdentityKind } from './kinds/identity.js';
import { impersonationKind } from './kinds/impersonation.js';
import { importedAliasKind, importedAliasTableKind, importedServerKind } from './kinds/imported.js';
import { invocationKind } from './kinds/invocation.js';
import { jobRecordKind } from './kinds/job.js';
import { jobEmailRequestRecordKind } from './kinds/job-notice.js';
import { landingRequestRecordKind } from './kinds/landing.js';
import { libraryFolderKind, libraryKind } from './kinds/library.js';
import { libraryEditRecordKind, libraryPartMarkerRecordKind } from './kinds/library-parts.js';
import { notificationKind } from './kinds/notification.js';
import { galaxyPageRecordKind, pageRevisionRecordKind } from './kinds/page.js';
import { institutionRoleRecordKind, quotaRecordKind, userGroupRecordKind } from './kinds/rights.js';
import { sharingRoleKind } from './kinds/role.js';
import { sealedSecretKind } from './kinds/secret.js';
import { siteDatatypesKind } from './kinds/site-datatypes.js';
import { toolCredentialRecordKind } from './kinds/tool-credential.js';
import { toolRequestRecordKind } from './kinds/tool-request.js';
import { handedOverUploadKind } from './kinds/upload.js';
import { userDefinedToolRecordKind } from './kinds/user-tool.js';
import { visualizationRecordKind, visualizationRevisionRecordKind } from './kinds/visualization.js';
import { vouchedUserKind } from './kinds/vouched-user.js';
import { workflowKind, workflowVersionKind } from './kinds/workflow.js';

export const ACCOUNT_RECORD_KIND_DEFINITIONS = {
  account: accountKind,
  key: apiKeyKind,
  session: revokedSessionKind,
  identity: openIdIdentityKind,
  impersonation: impersonationKind,
  notification: notificationKind,
  history: historyKind,
  dataset: datasetRecordKind,
  collection: collectionKind,
  job: jobRecordKind,
  jobNotice: jobEmailRequestRecordKind,
  toolRequest: toolRequestRecordKind,
  toolCredential: toolCredentialRecordKind,
  fileSource: userSourceKind,
  secret: sealedSecretKind,
  landing: landingRequestRecordKind,
  userTool: userDefinedToolRecordKind,
  upload: handedOverUploadKind,
  page: galaxyPageRecordKind,
  pageRevision: pageRevisionRecordKind,
  role: sharingRoleKind,
  visualization: visualizationRecordKind,
  visualizationRevision: visualizationRevisionRecordKind,
  library: libraryKind,
  libraryFolder: libraryFolderKind,
  libraryLink: libraryPartMarkerRecordKind,
  libraryEdit: libraryEditRecordKind,
  workflow: workflowKind,
  workflowVersion: workflowVersionKind,
  invocation: invocationKind,
  export: exportRecordKind,
  genomeBuild: customGenomeBuildRecordKind,
  institutionRole: institutionRoleRecordKind,
  group: userGroupRecordKind,
  quota: quotaRecordKind,
  vouchedUser: vouchedUserKind,
  institutionKey: institutionKeyKind,
  course: courseRecordKind,
  enrolment: enrolmentRecordKind,
  cleanupRule: cleanupRuleKind,
  cleanupClock: cleanupClockKind,
  cleanupItem: cleanupItemKind,
  cleanupNotice: cleanupNoticeKind,
  importedServer: importedServerKind,
  importedAlias: importedAliasKind,
  importedAliasTable: importedAliasTableKind,
  siteDatatypes: siteDatatypesKind,
};

export type AccountRecordKind = keyof typeof ACCOUNT_RECORD_KIND_DEFINITIONS;
export type AccountRecordsByKind = { [K in AccountRecordKind]: RecordOf<(typeof ACCOUNT_RECORD_KIND_DEFINITIONS)[K]> };

type RecordOf<D extends { record?: unknown }> = NonNullable<D['record']>;

/** Returns the definition of a record kind, or undefined for a kind that a newer version introduced. */
export function getAccountRecordKindDefinition(
  kind: string,
): AccountRecordKindDefinition<AccountLogRecordBase> | undefined {
  return Object.hasOwn(ACCOUNT_RECORD_KIND_DEFINITIONS, kind)
    ? (ACCOUNT_RECORD_KIND_DEFINITIONS[
        kind as AccountRecordKind
      ] as unknown as AccountRecordKindDefinition<AccountLogRecordBase>)
    : undefined;
}

/** Returns a copy of the default field values of a record kind. */
export function getAccountRecordDefaults(kind: string): JsonObject {
  return deepCopyJson((getAccountRecordKindDefinition(kind)?.defaults ?? {}) as JsonObject) as JsonObject;
}
