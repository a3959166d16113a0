/** Reads the old server's further configuration files. One that is unusable is a finding. */
import { statSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { describeError } from '../../../protocol/runtime/errors.js';
import { parseUserYaml } from '../../formats/yaml.js';
import { parseXml, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import { readXml } from '../../toolbox/wrapper/xml-reader.js';
import type { GalaxyServerSettings } from '../source/server.js';
import type { GalaxySetupContext } from './setup-context.js';

/** The largest public servers have a shed_tool_conf.xml of about 15 MB. */
const CONFIG_FILE_BYTES_MAX = 128 * 2 ** 20;

export async function readConfigText(file: string): Promise<string> {
  const stats = await stat(file);
  if (!stats.isFile() || stats.size > CONFIG_FILE_BYTES_MAX) throw new Error('It is too large, or not a regular file.');
  return (await readFile(file, 'utf8')).replace(/^\uFEFF/, '');
}

export async function readConfigXml(file: string): Promise<XmlElement> {
  const text = await readConfigText(file);
  // The reader of wrappers gives better messages, but has a lower limit.
  return text.length < 2 ** 20 ? parseXml(text, file) : readXml(text, file);
}

export async function readConfigYaml(file: string): Promise<unknown> {
  return parseUserYaml(await readConfigText(file), 'The file');
}

/** Calls `read` for each path of a setting. A file that only the default names need not exist. */
export async function readEachFile<T>(
  context: GalaxySetupContext,
  setting: string,
  read: (file: string) => Promise<T>,
  files = context.settings.paths(setting),
): Promise<T[]> {
  const found: T[] = [];
  for (const file of files) {
    if (!isWritten(context.settings, setting) && !mayExist(file)) continue;
    try {
      found.push(await read(file));
    } catch (error) {
      context.signal.throwIfAborted();
      context.report('setup-unreadable', setting, `${file}: ${describeError(error)}`);
    }
  }
  return found;
}

/** A file in a folder that the node may not enter counts, so that reading it fails and is reported. */
export function mayExist(file: string): boolean {
  try {
    return statSync(file, { throwIfNoEntry: false }) !== undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOTDIR';
  }
}

export function isWritten({ written }: GalaxyServerSettings, setting: string): boolean {
  return written[setting] !== undefined && written[setting] !== null;
}

/** Resolves a path from one of the server's files. Galaxy runs in its root folder. */
export function resolveServerPath(settings: GalaxyServerSettings, path: string, base = settings.root): string {
  return settings.relocate(resolve(base, path));
}
