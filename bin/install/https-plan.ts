/** Plans `service install --domain`. Planning only reads the machine's state. */
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual, parseEnv } from 'node:util';
import { z } from 'zod';
import { loadConfig, type OptionSpecs, toEnvironmentVariableName } from '../../protocol/runtime/config/config.js';
import { DataFolder, type DataFolderKind, dataFolderErrors } from '../../protocol/runtime/data-folder.js';
import { getErrorMessage } from '../../protocol/runtime/errors.js';
import { hashProxySecret } from '../../protocol/runtime/http/proxy-secret.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import { type ProgramConfigSpec, parseSetFlags } from '../cli/options.js';
import { loadCaddySecret } from './caddy.js';
import { systemServiceInstallErrors } from './errors.js';
import { findInstalledService, tryReadTextFile } from './find-service.js';
import {
  deriveOptionsBehindHttpsProxy,
  type HttpsSiteDomains,
  listHttpsSiteDomains,
  normaliseDomainName,
  type OptionValueMap,
  renderCaddySite,
  stripDomainPort,
  type TlsCertificateFiles,
} from './https-settings.js';
import type { ServiceInstallPlan } from './service.js';
import { getProgramName, getServiceFilePaths } from './service-files.js';

export interface HttpsInstallCliFlags {
  domain: string;
  /**
   * The network's shared DNS name. As with `tlsCert`, undefined keeps the previous installation's value and false
   * removes it.
   */
  networkDomain?: string | false;
  tlsCert?: string | false;
  tlsKey?: string;
  name?: string;
  network?: string;
  set?: string[];
}

export interface StandbyCoordinatorSetupData {
  key: NodeKey;
  roster: string;
  options: OptionValueMap;
}

const recordSchema = z.object({
  domain: z.string(),
  networkDomain: z.string().optional(),
  certificate: z.object({ cert: z.string(), key: z.string(), domains: z.array(z.string()) }).optional(),
  configFile: z.string(),
  changes: z.array(z.object({ option: z.string(), before: z.unknown(), after: z.unknown() })),
});

/**
 * The changes made by an HTTPS installation, read by the next one and by `uninstall`. Paths omit the `--root` prefix.
 */
export type HttpsInstallRecord = z.infer<typeof recordSchema>;

export interface HttpsInstallPlan {
  record: HttpsInstallRecord;
  /** The option values that must be in effect after installation. */
  options: OptionValueMap;
  /**
   * The subset of `options` that configures a new node or coordinator. These are not reverted when HTTPS is removed.
   */
  initial: OptionValueMap;
  site: string;
  /** The secret by which the program recognises Caddy. It is never printed. */
  secret?: string;
  standby: StandbyCoordinatorSetupData | undefined;
}

export function getHttpsInstallRecordPath(kind: DataFolderKind): string {
  return `/etc/distributed-galaxy/${getProgramName(kind)}.https.json`;
}

export function readHttpsInstallRecord(kind: DataFolderKind, root: string): HttpsInstallRecord | undefined {
  const file = join(root, getHttpsInstallRecordPath(kind));
  if (!existsSync(file)) return undefined;
  try {
    return recordSchema.parse(JSON.parse(readFileSync(file, 'utf8')));
  } catch (cause) {
    throw systemServiceInstallErrors(
      'failed',
      { what: `Reading ${file}`, reason: 'it is damaged, so delete it' },
      { cause },
    );
  }
}

/**
 * Returns the pre-installation values of the changed options, except those that the administrator has changed since.
 */
export function getOptionsToRestore(
  { changes }: Pick<HttpsInstallRecord, 'changes'>,
  current: OptionValueMap,
): OptionValueMap {
  const untouched = changes.filter(({ option, after }) => isDeepStrictEqual(current[option], after));
  return Object.fromEntries(untouched.map(({ option, before }) => [option, before]));
}

export function loadOptionsFromFile(
  source: ProgramConfigSpec<OptionSpecs>,
  file: string,
  flags: OptionValueMap = {},
): OptionValueMap {
  return loadConfig(source.specs, {
    file,
    mayLackFile: true,
    environment: {},
    environmentPrefix: source.prefix,
    flags,
  });
}

/**
 * Computes the options and Caddy site for an HTTPS installation.
 * @throws `service/bad-domain`, `bad-certificate`, `option-conflict`, `shared-domain`, `folder/…`, `config/…`
 */
export function planHttpsInstall(
  { kind, root, folder }: Pick<ServiceInstallPlan, 'kind' | 'root' | 'folder'>,
  source: ProgramConfigSpec<OptionSpecs>,
  flags: HttpsInstallCliFlags,
  standby?: StandbyCoordinatorSetupData,
): HttpsInstallPlan {
  const domain = normaliseDomainName(flags.domain);
  const existing = DataFolder.exists(join(root, folder)) ? DataFolder.open(join(root, folder), kind).info : undefined;
  if (existing && standby && existing.enrolment !== standby.roster) {
    throw dataFolderErrors('already-initialised', { folder, kind });
  }
  const configFile = findInstalledService(kind, root)?.config ?? join(folder, source.configName);
  const last = readHttpsInstallRecord(kind, root);
  const current = loadOptionsFromFile(source, join(root, configFile));
  const given = collectGivenOptions(source, flags, existing && current);
  const initial = { ...(existing ? {} : standby?.options), ...given };
  const own = loadOptionsFromFile(source, join(root, configFile), {
    ...(last && getOptionsToRestore(last, current)),
    ...initial,
  });

  // Keep a coordinator's existing HTTPS host as the network's name: users and members know it, and a standby inherits
  // it.
  const url = kind === 'coordinator' ? String(own.publicUrl) : '';
  const inherited = url.startsWith('https://') ? new URL(url).host : undefined;
  const wanted = flags.networkDomain ?? (last && existing ? last.networkDomain : inherited) ?? false;
  const shared = wanted === false ? undefined : normaliseDomainName(wanted);
  if (shared === domain && (kind === 'node' || standby || existing?.enrolment)) {
    throw systemServiceInstallErrors('shared-domain', { domain });
  }
  const names: HttpsSiteDomains = { domain, networkDomain: shared === domain ? undefined : shared };

  const secret = loadCaddySecret(kind, root) ?? randomBytes(32).toString('hex');
  const needed = deriveOptionsBehindHttpsProxy(kind, names, own);
  needed.trustedProxySecretHash = hashProxySecret(secret);
  for (const option of ['listen', 'publicUrl', 'trustedProxySecretHash']) {
    if (option in given && given[option] !== needed[option]) {
      throw conflict(option, given[option], `--domain needs ${needed[option]}`);
    }
  }
  const options = { ...Object.fromEntries(Object.keys(initial).map((option) => [option, own[option]])), ...needed };
  refuseOverrides(join(root, getServiceFilePaths(kind, 'administrator').environment), source.prefix, options);
  const changes = Object.entries(needed)
    .map(([option, after]) => ({ option, before: own[option], after }))
    .filter(({ before, after }) => !isDeepStrictEqual(before, after));
  const certificate = certificateFor(names, flags, last?.certificate, root);
  const site = renderCaddySite(kind, names, String(needed.listen), certificate);
  return { record: { ...names, certificate, configFile, changes }, options, initial, site, secret, standby };
}

/**
 * Returns the options that the flags set. `current` has those of an existing data folder.
 * @throws `service/option-conflict`, `flags/…`
 */
export function collectGivenOptions(
  source: ProgramConfigSpec<OptionSpecs>,
  flags: Pick<HttpsInstallCliFlags, 'name' | 'network' | 'set'>,
  current: OptionValueMap | undefined,
): OptionValueMap {
  const given: OptionValueMap = {
    ...parseSetFlags(source, flags),
    ...(flags.name !== undefined && { name: flags.name }),
    ...(flags.network !== undefined && { networkName: flags.network }),
  };
  if (current && 'networkName' in given && given.networkName !== current.networkName) {
    throw conflict('networkName', given.networkName, `the network is already named ${current.networkName}`);
  }
  if ('dataFolder' in given) throw conflict('dataFolder', given.dataFolder, 'a service takes its folder from --data');
  return given;
}

function conflict(option: string, value: unknown, reason: string): Error {
  return systemServiceInstallErrors('option-conflict', { option, value: JSON.stringify(value), reason });
}

/**
 * Throws if the service's environment file overrides a planned option, which could leave the plain HTTP port public.
 * `copied` has the variables that the service gets from the shell.
 */
export function refuseOverrides(
  file: string,
  prefix: string,
  options: OptionValueMap,
  copied: NodeJS.ProcessEnv = {},
): void {
  const environment = parseEnv(tryReadTextFile(file) ?? '');
  for (const [option, value] of Object.entries(options)) {
    const variable = toEnvironmentVariableName(prefix, option);
    if (variable in environment) throw conflict(option, value, `${variable} in ${file} overrides it`);
    if (copied[variable]) throw conflict(option, value, `${variable} in this shell overrides it`);
  }
}

function certificateFor(
  names: HttpsSiteDomains,
  { tlsCert, tlsKey }: HttpsInstallCliFlags,
  last: TlsCertificateFiles | undefined,
  root: string,
): TlsCertificateFiles | undefined {
  const certFile = tlsCert ?? last?.cert ?? false;
  const certificateError = (reason: string) => systemServiceInstallErrors('bad-certificate', { reason });
  if (tlsKey !== undefined && !tlsCert) throw certificateError('--tls-key needs --tls-cert');
  if (certFile === false) return undefined;
  const [cert, key] = [resolve(certFile), resolve((tlsCert ? tlsKey : last?.key) ?? certFile)];
  const read = <T>(file: string, what: string, parse: (pem: string) => T): T => {
    if (/["\\{}\p{Cc}]/u.test(file))
      throw certificateError('a path has a quote, a backslash, a brace or a control character');
    try {
      return parse(readFileSync(join(root, file), 'utf8'));
    } catch (cause) {
      throw certificateError(`no ${what} could be read from ${file} (${getErrorMessage(cause)})`);
    }
  };
  const parsed = read(cert, 'certificate', (pem) => new X509Certificate(pem));
  if (!parsed.checkPrivateKey(read(key, 'key', createPrivateKey)))
    throw certificateError(`${key} is not the key of ${cert}`);
  if (new Date(parsed.validTo) < new Date()) throw certificateError(`${cert} expired on ${parsed.validTo}`);
  const domains = listHttpsSiteDomains(names).filter((domain) =>
    parsed.checkHost(stripDomainPort(domain), { subject: 'never' }),
  );
  if (domains.length === 0)
    throw certificateError(`${cert} is not valid for ${listHttpsSiteDomains(names).join(' or ')}`);
  return { cert, key, domains };
}
