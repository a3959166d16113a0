/**
 * Applies and reverts the plan of `service install --domain`. The Caddy site is added last, once the program runs with
 * the new options. Any earlier, Caddy could expose a node that treats remote clients as local, or another program on
 * that port.
 */
import { existsSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type OptionSpecs, writeToConfig } from '../../protocol/runtime/config/config.js';
import { DataFolder, type FolderKind } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { initFolder } from '../../protocol/trust/init-folder.js';
import { type OptionSource, renderOptions } from '../cli/options.js';
import { draftCaddyfile, loadCaddy, readCaddyfile, replaceFile, sitePath, withoutSite, writeSite } from './caddy.js';
import { textOf } from './find-service.js';
import { formerOptions, type HttpsPlan, optionsInFile, readRecord, recordPath } from './https-plan.js';
import { domainsOf, type Values } from './https-settings.js';
import { installService, type Plan, refuseOthers, writing } from './service.js';
import { programOf } from './service-files.js';
import { runService, stopService } from './service-process.js';
import { isActive, isSystemdAt, run } from './system.js';

type Source = OptionSource<OptionSpecs>;

/**
 * Installs the service behind Caddy. On failure, restores the options and Caddy's files, but leaves a new unit and data
 * folder for the next attempt.
 */
export async function installHttps(service: Plan, source: Source, plan: HttpsPlan): Promise<{ isAdminOpen: boolean }> {
  const { kind, root } = service;
  refuseOthers(kind, root);
  const draft = () => writing(() => draftCaddyfile(kind, root, domainsOf(plan.record), plan.site));
  const { isAdminOpen } = draft();
  installService(service);
  const folder = join(root, service.folder);
  if (!DataFolder.exists(folder)) {
    const config = { name: source.configName, text: renderOptions(source, {}, plan.initial) };
    await asOwnerOf(folder, () => initFolder(kind, folder, config, new Date(), undefined, plan.standby));
  }

  const [configFile, recordFile] = [join(root, plan.record.configFile), join(root, recordPath(kind))];
  const current = optionsInFile(source, configFile);
  const before = {
    options: Object.fromEntries(Object.keys(plan.options).map((option) => [option, current[option]])),
    record: textOf(recordFile),
    wasRunning: DataFolder.running(folder) !== undefined,
  };
  const hasSystemd = isSystemdAt(root);
  const rollBack = async () => {
    await writeOptions(source, configFile, before.options);
    if (before.record === undefined) rmSync(recordFile, { force: true });
    else replaceFile(recordFile, before.record);
    if (hasSystemd) await (before.wasRunning ? runService(service, before.options) : stopService(service));
  };
  try {
    // The record is written first, so that `uninstall` can undo an interrupted installation.
    writing(() => replaceFile(recordFile, `${JSON.stringify(plan.record, null, 2)}\n`));
    await writeOptions(source, configFile, plan.options);
    if (hasSystemd) await runService(service, plan.options);
    // The Caddyfile is read again, because the restart may have taken minutes.
    writing(() => publishSite(service, plan.site, draft().caddyfile));
  } catch (error) {
    await rollBack().catch((cause: unknown) => {
      process.stderr.write(`Warning: could not restore the previous state: ${describeError(cause)}\n`);
    });
    throw error;
  }
  if (hasSystemd) run(['systemctl', 'enable', `${programOf(kind)}.service`, 'caddy.service']);
  return { isAdminOpen };
}

/** Writes the site and reloads Caddy. Restores the previous files if Caddy rejects the new ones. */
function publishSite({ kind, root }: Plan, site: string, caddyfile: string): void {
  const before = { site: textOf(join(root, sitePath(kind))), caddyfile: readCaddyfile(root) };
  const wasActive = isSystemdAt(root) && isActive('caddy');
  try {
    writeSite(kind, root, site, caddyfile);
    if (isSystemdAt(root)) loadCaddy(before.caddyfile, caddyfile);
  } catch (error) {
    writeSite(kind, root, before.site, before.caddyfile);
    if (wasActive && !isActive('caddy')) loadCaddy(caddyfile, before.caddyfile);
    throw error;
  }
}

export function httpsFiles(kind: FolderKind): string[] {
  return [sitePath(kind), recordPath(kind)];
}

/** Reverts an HTTPS installation, and returns the names of the options that were restored. */
export async function uninstallHttps(
  { kind, root, folder }: Pick<Plan, 'kind' | 'root' | 'folder'>,
  source: Source,
): Promise<string[]> {
  const record = readRecord(kind, root);
  if (record === undefined) return [];
  refuseOthers(kind, root);
  const configFile = join(root, record.configFile);
  const former = existsSync(configFile) ? formerOptions(record, optionsInFile(source, configFile)) : {};
  // Stop the service first, so that a node can hand over its users while Caddy still serves them.
  if (isSystemdAt(root)) await stopService({ kind, folder });
  writing(() => {
    const before = readCaddyfile(root);
    const after = withoutSite(before, kind);
    writeSite(kind, root, undefined, after);
    if (isSystemdAt(root) && isActive('caddy')) loadCaddy(before, after);
  });
  await writeOptions(source, configFile, former);
  rmSync(join(root, recordPath(kind)));
  return Object.keys(former);
}

async function writeOptions(source: Source, file: string, options: Values): Promise<void> {
  const current = optionsInFile(source, file);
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
