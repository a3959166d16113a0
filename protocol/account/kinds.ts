/** All record kinds of the account log. To add one, create a file under `kinds/` and list it here. */

import type { JsonObject } from './entry.js';
import { copyOfJson } from './json.js';
import type { Folded, KindDefinition } from './kind.js';
import { account, key, session } from './kinds/account.js';
import { collection } from './kinds/collection.js';
import { dataset } from './kinds/dataset.js';
import { genomeBuild } from './kinds/genome-build.js';
import { history } from './kinds/history.js';
import { identity } from './kinds/identity.js';
import { impersonation } from './kinds/impersonation.js';
import { invocation } from './kinds/invocation.js';
import { job } from './kinds/job.js';
import { jobNotice } from './kinds/job-notice.js';
import { landing } from './kinds/landing.js';
import { library, libraryFolder } from './kinds/library.js';
import { libraryEdit, libraryLink } from './kinds/library-parts.js';
import { notification } from './kinds/notification.js';
import { page, pageRevision } from './kinds/page.js';
import { group, institutionRole, quota } from './kinds/rights.js';
import { role } from './kinds/role.js';
import { toolRequest } from './kinds/tool-request.js';
import { upload } from './kinds/upload.js';
import { userTool } from './kinds/user-tool.js';
import { visualization, visualizationRevision } from './kinds/visualization.js';
import { workflow, workflowVersion } from './kinds/workflow.js';

export const KINDS = {
  account,
  key,
  session,
  identity,
  impersonation,
  notification,
  history,
  dataset,
  collection,
  job,
  jobNotice,
  toolRequest,
  landing,
  userTool,
  upload,
  page,
  pageRevision,
  role,
  visualization,
  visualizationRevision,
  library,
  libraryFolder,
  libraryLink,
  libraryEdit,
  workflow,
  workflowVersion,
  invocation,
  genomeBuild,
  institutionRole,
  group,
  quota,
};

export type RecordKind = keyof typeof KINDS;
export type Records = { [K in RecordKind]: RecordOf<(typeof KINDS)[K]> };

type RecordOf<D extends { record?: unknown }> = NonNullable<D['record']>;

/** Returns the definition of a record kind, or undefined for a kind that a newer version introduced. */
export function kindOf(kind: string): KindDefinition<Folded> | undefined {
  return Object.hasOwn(KINDS, kind) ? (KINDS[kind as RecordKind] as unknown as KindDefinition<Folded>) : undefined;
}

/** Returns a copy of the default field values of a record kind. */
export function defaultsOf(kind: string): JsonObject {
  return copyOfJson((kindOf(kind)?.defaults ?? {}) as JsonObject) as JsonObject;
}
