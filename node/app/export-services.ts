/** Builds the services that export users' data to file sources. Called by services.ts. */

import { getShortNodeHash } from '../../protocol/account/needs.js';
import { buildExportNotification } from '../accounts/notifications/transfer-notice.js';
import { type ExportPlanDeps, planExport } from '../api/exports/export-plan.js';
import { ArchiveExports } from '../data/exports/archive-exports.js';
import { ExportTransfers, type ExportTransfersOptions } from '../data/exports/transfers.js';
import { getFileSourceDeps } from '../data/file-sources/sources.js';
import type { NodeCore } from './core.js';
import { findNodeByHash } from './file-source-catalog.js';

export function createExportTransfers(core: NodeCore, limits?: ExportTransfersOptions): ExportTransfers {
  const { options, log, institutions } = core;
  const { clock } = core.runtime;
  const isOwnInstitution = (origin: string | undefined, account: string) => {
    if (origin === undefined) return core.isOwnUser(account);
    return institutions.idOfNode(findNodeByHash(core, origin)) === institutions.id;
  };
  return new ExportTransfers(
    {
      log,
      clock,
      catalog: core.fileSourceCatalog,
      sourceDeps: () => getFileSourceDeps({ clock, options }),
      isHome: (account) => core.guests.current(account) !== undefined,
      isLocalOnly: (account) => core.placement.isLocalOnly(account),
      isOwnInstitution,
    },
    limits,
  );
}

export function createArchiveExports(
  core: NodeCore,
  transfers: ExportTransfers,
  services: Omit<ExportPlanDeps, 'clock' | 'options' | 'fileSourceCatalog'>,
): ArchiveExports {
  const { options, key, log, ids, lifecycle, guests: leases, fileSourceCatalog } = core;
  const { clock, logger } = core.runtime;
  return lifecycle.add(
    'exports',
    new ArchiveExports(
      {
        ...{ log, leases, ids, clock, logger, transfers, jobs: services.jobs },
        plan: (view, record) => planExport({ ...services, clock, options, fileSourceCatalog }, view, record),
        notify: buildExportNotification,
      },
      { origin: getShortNodeHash(key.peerId) },
    ),
  );
}
