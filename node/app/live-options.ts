/**
 * Applies option changes to the services that must react to them, for example by re-reading files. Part of the
 * composition root (services.ts).
 */

import { assertOptionsAllowSignIn } from '../accounts/admission/policy.js';
import { createMailTransport } from '../accounts/mail/from-options.js';
import type { OutgoingMailQueue } from '../accounts/mail/mail.js';
import type { OpenIdClient } from '../accounts/openid/openid.js';
import { rejectDataFolderOverlap } from '../data/file-sources/source-folder.js';
import type { Tours } from '../data/tours/tours.js';
import type { JobManager } from '../jobs/manager.js';
import { NODE_OPTIONS, type NodeOptions } from '../options.js';
import type { DataTables } from '../toolbox/data-tables/data-tables.js';
import type { Toolbox } from '../toolbox/tool.js';
import type { NodeCore } from './core.js';
import { listOptionSources } from './file-source-catalog.js';
import { JOB_LIMIT_AND_ROUTING_OPTION_NAMES, loadJobRules, logJobRoutingProblems } from './job-options.js';

const MAIL_OPTIONS = (Object.keys(NODE_OPTIONS) as (keyof NodeOptions)[]).filter((name) => name.startsWith('mail.'));

interface ReconfigurableServices {
  jobs: Pick<JobManager, 'reconfigure'>;
  mail: Pick<OutgoingMailQueue, 'use'>;
  openId: Pick<OpenIdClient, 'use'>;
  tables: Pick<DataTables, 'untilCurrent'>;
  toolbox: Pick<Toolbox, 'reload'>;
  tours: Pick<Tours, 'load'>;
}

export function registerOptionChangeHandlers(
  { live, folder, blobs, runtime, audit, adminFiles }: NodeCore,
  parts: ReconfigurableServices,
): void {
  live.prepare(JOB_LIMIT_AND_ROUTING_OPTION_NAMES, (next) =>
    adminFiles.prepareChange(async (pending) => {
      const rules = await loadJobRules(next, { clock: runtime.clock, dataFolder: folder.path, adminFiles: pending });
      return () => {
        logJobRoutingProblems(runtime.logger, rules);
        parts.jobs.reconfigure(rules);
      };
    }),
  );
  live.prepare(['uploads.fileSources', 'uploads.linkedFolders'], async (next) => {
    for (const own of [folder.path, next['storage.sharedFolder'], ...(blobs.folders?.paths ?? [])]) {
      if (own !== null) await rejectDataFolderOverlap(listOptionSources(next), own);
    }
    return () => {};
  });
  live.prepare(MAIL_OPTIONS, async (next) => {
    const carrier = await createMailTransport(next);
    return () => parts.mail.use(carrier);
  });
  live.prepare(['openid.providers'], async (next) => () => parts.openId.use(next['openid.providers']));
  live.prepare(['openid.providers', 'accounts.providerOnly', 'accounts.authConf'], async (next) => {
    assertOptionsAllowSignIn(next);
    return () => {};
  });
  for (const option of Object.keys(NODE_OPTIONS) as (keyof NodeOptions)[]) {
    live.onChange([option], () => void audit.record({ type: 'admin', action: 'option.changed', details: { option } }));
  }
  // An invalid wrapper or tour does not reject the option change. It is only logged, as at startup.
  live.prepare(['tools.folders'], async () => () => parts.toolbox.reload());
  live.prepare(['tools.dataTables'], async () => () => parts.tables.untilCurrent?.());
  live.prepare(['tours.folder'], async () => () => parts.tours.load());
}
