/** Lists the readers of Galaxy's configuration files for `config validate`, which runs without a node. */
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { AdminFiles } from '../formats/admin-files.js';
import type { ConfigFileProblem } from '../formats/config-problems.js';
import type { NodeOptions } from '../options.js';

export interface ConfigFileReport {
  /** What the files configure, such as "file sources". */
  subject: string;
  /** The number of entries that work, if the subject has countable entries. */
  entries?: number;
  problems: readonly ConfigFileProblem[];
  /** The files that were read or named, which are hidden from jobs. */
  files: string[];
}

/** Returns undefined if no file is configured, and throws if a file is entirely unusable. Must change nothing. */
type ConfigFileCheck = (
  options: NodeOptions,
  adminFiles: AdminFiles,
  clock: Clock,
) => Promise<Omit<ConfigFileReport, 'files'> | undefined>;

const checkJobRouting: ConfigFileCheck = async (options, adminFiles, clock) => {
  const { loadRouting } = await import('../jobs/routing/load.js');
  const { problems, isEmpty } = await loadRouting(
    { jobConf: options['jobs.conf'], tpv: options['jobs.tpv'], adminFiles },
    // The default job resources do not affect validation, so placeholders are enough.
    { cores: 1, memoryMb: null, walltimeMs: null, isOffloadOff: !options['jobs.offload'] },
    { clock, privateHosts: options['uploads.privateHosts'] },
  );
  return isEmpty && problems.length === 0 ? undefined : { subject: JOB_ROUTING_SUBJECT, problems };
};

const checkAuthConf: ConfigFileCheck = async (options, adminFiles) => {
  const file = options['accounts.authConf'];
  if (file === null) return undefined;
  const { readAuthConf } = await import('../accounts/ldap/auth-conf.js');
  const { authenticators, problems } = await readAuthConf(file, adminFiles);
  const entries = authenticators.filter(
    ({ kind, directory }) => kind === 'local' || (directory && !directory.isClosed),
  ).length;
  return { subject: 'authenticators', entries, problems };
};

const checkSourceTemplates: ConfigFileCheck = async (options, adminFiles) => {
  const file = options['uploads.fileSourceTemplates'];
  if (file === null) return undefined;
  const { readTemplateFile } = await import('../data/file-sources/own/template-file.js');
  const { templates, problems } = await readTemplateFile(file, process.env, adminFiles);
  return { subject: 'file source templates', entries: templates.length, problems };
};

const checkFileSources: ConfigFileCheck = async (options, adminFiles) => {
  const conf = await (await import('./file-source-catalog.js')).readFileSourceConf(options, undefined, adminFiles);
  if (conf === undefined) return undefined;
  const entries = conf.sources.filter(({ problem }) => problem === undefined).length + conf.templates.length;
  return { subject: 'file sources', entries, problems: conf.problems };
};

const checkProxySignIn: ConfigFileCheck = async (options) => {
  const file = options['accounts.proxySignIn']?.secretFile;
  if (file === undefined) return undefined;
  const { readProxySignInSecret } = await import('../accounts/vouching/proxy-sign-in.js');
  const problems: ConfigFileReport['problems'][number][] = [];
  const add = (level: 'error' | 'warning', message: string) =>
    void problems.push({ level, file, entity: 'accounts.proxySignIn', message });
  await readProxySignInSecret(file).catch((error: unknown) => add('error', describeError(error)));
  if (options['jobs.isolation'] === 'off')
    add('warning', 'A job that runs without isolation can read the secret. Set jobs.isolation to auto.');
  return { subject: 'sign-in by a proxy', problems };
};

const checkDatatypes: ConfigFileCheck = async ({ 'tools.datatypesConf': files = [] }, adminFiles) => {
  if (files.length === 0) return undefined;
  const { DatatypesConf } = await import('../toolbox/datatypes-conf.js');
  const { datatypes, problems } = await DatatypesConf.read(files, adminFiles);
  return { subject: 'datatypes', entries: datatypes.length, problems };
};

export const JOB_ROUTING_SUBJECT = 'job routing';

const CONFIG_FILE_CHECKS: readonly ConfigFileCheck[] = [
  // In the order of the report.
  checkFileSources,
  checkAuthConf,
  checkProxySignIn,
  checkJobRouting,
  checkSourceTemplates,
  checkDatatypes,
];

/** Reads every configured file, and reports its problems. */
export async function checkConfigFiles(options: NodeOptions, clock: Clock): Promise<ConfigFileReport[]> {
  const reports: ConfigFileReport[] = [];
  for (const check of CONFIG_FILE_CHECKS) {
    const adminFiles = new AdminFiles();
    const report = await check(options, adminFiles, clock);
    if (report !== undefined) reports.push({ ...report, files: adminFiles.paths });
  }
  return reports;
}
