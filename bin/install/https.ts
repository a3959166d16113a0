/**
 * Applies and reverts the plan of `service install --domain`. The Caddy site is added last, once the program runs with
 * the new options. Any earlier, Caddy could expose a node that treats remote clients as local, or another program on
 * that port.
 */
import { existsSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type OptionSpecs, writeToConfig } from '../../protocol/runtime/config/config.js';
import { DataFolder, type DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { initFolder } from '../../protocol/trust/init-folder.js';
import { buildNewConfig, type ProgramConfigSpec } from '../cli/options.js';
import {
  draftCaddyfile,
  getCaddySecretPath,
  getCaddySitePath,
  loadCaddySecret,
  readCaddyfile,
  reloadCaddy,
  removeCaddySiteImport,
  replaceFile,
  writeCaddySecret,
  writeCaddySite,
} from './caddy.js';
import { tryReadTextFile } from './find-service.js';
import {
  getHttpsInstallRecordPath,
  getOptionsToRestore,
  type HttpsInstallPlan,
  loadOptionsFromFile,
  readHttpsInstallRecord,
} from './https-plan.js';
import { listHttpsSiteDomains, type OptionValueMap } from './https-settings.js';
import { assertCanManageService, installService, type ServiceInstallPlan, wrapServiceFileErrors } from './service.js';
import { getProgramName } from './service-files.js';
import { ensureServiceRunning, stopService } from './service-process.js';
import { isSystemdRunning, isSystemdUnitActive, runSystemCommand } from './system.js';

type Source = ProgramConfigSpec<OptionSpecs>;

/**
 * Installs the service behind Caddy. On failure, restores the options and Caddy's files, but leaves a new unit and data
 * folder for the next attempt.
 */
export async function installHttps(
  service: ServiceInstallPlan,
  source: Source,
  plan: HttpsInstallPlan,
): Promise<{ isAdminOpen: boolean }> {
  const { kind, root } = service;
  assertCanManageService(kind, root);
  const draft = () =>
    wrapServiceFileErrors(() => draftCaddyfile(kind, root, listHttpsSiteDomains(plan.record), plan.site));
  const { isAdminOpen } = draft();
  installService(service);
  const folder = join(root, service.folder);
  if (!DataFolder.exists(folder)) {
    const config = buildNewConfig(source, {}, plan.initial);
    await asOwnerOf(folder, () => initFolder(kind, folder, config, new Date(), undefined, plan.standby));
  }

  const [configFile, recordFile] = [join(root, plan.record.configFile), join(root, getHttpsInstallRecordPath(kind))];
  const current = loadOptionsFromFile(source, configFile);
  const before = {
    options: Object.fromEntries(Object.keys(plan.options).map((option) => [option, current[option]])),
    record: tryReadTextFile(recordFile),
    wasRunning: DataFolder.running(folder) !== undefined,
  };
  const hasSystemd = isSystemdRunning(root);
  const rollBack = async () => {
    await writeOptions(source, configFile, before.options);
    if (before.record === undefined) rmSync(recordFile, { force: true });
    else replaceFile(recordFile, before.record);
    if (hasSystemd) await (before.wasRunning ? ensureServiceRunning(service, before.options) : stopService(service));
  };
  try {
    // Record the planned changes before making them, so that `uninstall` can undo an interrupted installation.
    wrapServiceFileErrors(() => replaceFile(recordFile, `${JSON.stringify(plan.record, null, 2)}\n`));
    await writeOptions(source, configFile, plan.options);
    if (hasSystemd) await ensureServiceRunning(service, plan.options);
    // The Caddyfile is read again, because the restart may have taken minutes.
    wrapServiceFileErrors(() => publishSite(service, plan, draft().caddyfile));
  } catch (error) {
    await rollBack().catch((cause: unknown) => {
      process.stderr.write(`Warning: could not restore the previous state: ${describeError(cause)}\n`);
    });
    throw error;
  }
  if (hasSystemd) runSystemCommand(['systemctl', 'enable', `${getProgramName(kind)}.service`, 'caddy.service']);
  return { isAdminOpen };
}

/** Writes the site and reloads Caddy. Restores the previous files if Caddy rejects the new ones. */
function publishSite({ kind, root }: ServiceInstallPlan, { site, secret }: HttpsInstallPlan, caddyfile: string): void {
  const before = { site: tryReadTextFile(join(root, getCaddySitePath(kind))), caddyfile: readCaddyfile(root) };
  const formerSecret = loadCaddySecret(kind, root);
  const wasActive = isSystemdRunning(root) && isSystemdUnitActive('caddy');
  try {
    writeCaddySecret(kind, root, secret);
    writeCaddySite(kind, root, site, caddyfile);
    if (isSystemdRunning(root)) reloadCaddy(before.caddyfile, caddyfile);
  } catch (error) {
    writeCaddySite(kind, root, before.site, before.caddyfile);
    writeCaddySecret(kind, root, formerSecret);
    if (wasActive && !isSystemdUnitActive('caddy')) reloadCaddy(caddyfile, before.caddyfile);
    throw error;
  }
}

export function listHttpsInstallFiles(kind: DataFolderKind): string[] {
  return [getCaddySitePath(kind), getCaddySecretPath(kind), getHttpsInstallRecordPath(kind)];
}

/** Reverts an HTTPS installation, and returns the names of the options that were restored. */
export async function uninstallHttps(
  { kind, root, folder }: Pick<ServiceInstallPlan, 'kind' | 'root' | 'folder'>,
  source: Source,
): Promise<string[]> {
  const record = readHttpsInstallRecord(kind, root);
  if (record === undefined) return [];
  assertCanManageService(kind, root);
  const configFile = join(root, record.configFile);
  const former = existsSync(configFile) ? getOptionsToRestore(record, loadOptionsFromFile(source, configFile)) : {};
  // Stop the service first, so that a node can hand over its users while Caddy still serves them.
  if (isSystemdRunning(root)) await stopService({ kind, folder });
  wrapServiceFileErrors(() => {
    const before = readCaddyfile(root);
    const after = removeCaddySiteImport(before, kind);
    writeCaddySite(kind, root, undefined, after);
    writeCaddySecret(kind, root, undefined);
    if (isSystemdRunning(root) && isSystemdUnitActive('caddy')) reloadCaddy(before, after);
  });
  await writeOptions(source, configFile, former);
  rmSync(join(root, getHttpsInstallRecordPath(kind)));
  return Object.keys(former);
}

async function writeOptions(source: Source, file: string, options: OptionValueMap): Promise<void> {
  const current = loadOptionsFromFile(source, file);
  for (const [option, value] of Object.entries(options)) {
    if (isDeepStrictEqual(current[option], value)) continue;
    await asOwnerOf(dirname(file), async () => writeToConfig(source.specs, file, option, value));
  }
}

/**
 * Runs `work` with the folder owner's effective ids. As root it could follow a link planted by the service, or create
 * files that the service cannot open.
 */
async function asOwnerOf(folder: string, work: () => Promise<unknown>): Promise<void> {
  const { uid, gid } = statSync(folder);
  const groups = process.getgroups?.() ?? [];
  process.setgroups?.([gid]);
  process.setegid?.(gid);
  process.seteuid?.(uid);
  try {
    await work();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(process.getgid?.() ?? 0);
    process.setgroups?.(groups);
  }
}
