/** Checks that rclone is installed if a file source needs it. */
import { readFileSourceConf } from '../../node/app/file-source-catalog.js';
import { SAMPLE_NAMES } from '../../node/data/file-sources/configured/conf-entry.js';
import { findRcloneProgram, listRcloneFlags, PROXY_FLAGS } from '../../node/data/file-sources/rclone/rclone-process.js';
import type { NodeOptions } from '../../node/options.js';
import { createDoctorFailure, createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

const INSTALL_CURRENT = "Install a current rclone on the node's PATH, for example from conda-forge.";

export async function checkRclone(
  options: NodeOptions,
  path = process.env.PATH,
): Promise<DoctorCheckResult | undefined> {
  const { sourceIds, hasUserServers } = await findRcloneUses(options);
  if (sourceIds.length === 0 && !hasUserServers) return undefined;
  const program = findRcloneProgram(path);
  if (program === undefined && sourceIds.length > 0) {
    return createDoctorFailure(
      `rclone is not installed, so these file sources do not work: ${sourceIds.join(', ')}.`,
      hasUserServers ? INSTALL_CURRENT : 'Install it: apt install rclone',
    );
  }
  const effect = "so users' own WebDAV, SFTP and FTP servers do not work";
  if (program === undefined) return createDoctorWarning(`rclone is not installed, ${effect}.`, INSTALL_CURRENT);
  const flags = await listRcloneFlags(program);
  if (hasUserServers && !Object.values(PROXY_FLAGS).every((flag) => flags.has(flag)))
    return createDoctorWarning(`${program} is too old to check addresses, ${effect}.`, INSTALL_CURRENT);
  return createDoctorOkResult(`${program} works.`);
}

async function findRcloneUses(options: NodeOptions): Promise<{ sourceIds: string[]; hasUserServers: boolean }> {
  const { sources = [], templates = [] } = (await readFileSourceConf(options)) ?? {};
  const usable = sources.filter(({ problem }) => problem === undefined).map((source) => source.build(SAMPLE_NAMES));
  const remote = usable.filter((source) => 'connection' in source);
  const hasTemplates = templates.length > 0 || options['uploads.fileSourceTemplates'] !== null;
  return {
    sourceIds: remote.map(({ id }) => id),
    hasUserServers: hasTemplates || remote.some(({ hasUserHost }) => hasUserHost),
  };
}
