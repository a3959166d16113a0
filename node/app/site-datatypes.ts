/** Keeps the registry's site datatypes current with `tools.datatypesConf` and the network. Called by services.ts. */
import { SharedDatatypes } from '../accounts/institution/shared-datatypes.js';
import { logConfigProblems } from '../formats/config-problems.js';
import type { SiteDatatypes } from '../formats/datatypes/site-datatypes.js';
import type { NodeOptions } from '../options.js';
import { DatatypesConf } from '../toolbox/datatypes-conf.js';
import type { NodeCore } from './core.js';

export async function followSiteDatatypes(core: NodeCore, site: SiteDatatypes): Promise<void> {
  const { options, live, lifecycle, institutions, store, log: accountLog, key } = core;
  const { clock, logger } = core.runtime;
  const discover = () => core.importedServers.discover();
  const shared = new SharedDatatypes({
    self: key.peerId,
    site,
    institutions,
    discover,
    accountLog,
    store,
    clock,
    logger,
  });
  const prepare = ({ 'tools.datatypesConf': files = [] }: NodeOptions) =>
    core.adminFiles.prepareChange(async (adminFiles) => {
      const conf = files.length > 0 ? await DatatypesConf.read(files, adminFiles) : undefined;
      return () => {
        logConfigProblems(logger, conf?.problems ?? []);
        shared.declare(conf?.datatypes ?? []);
      };
    });
  await (await prepare(options))();
  live.prepare(['tools.datatypesConf'], prepare);
  lifecycle.add('site datatypes', shared);
}
