/** Reads the metadata that QIIME 2 and SearchGUI record in small files inside their zip archives. */
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { listZipMembers } from '../sniffing/zip-members.js';

const TYPE_CHARS_MAX = 1000;

/** Returns undefined for other datatypes and for an archive without the expected files. */
export async function readArchiveMetadata(file: string, lineage: readonly string[]): Promise<JsonObject | undefined> {
  const isQiime = lineage.includes('qza') || lineage.includes('qzv');
  if (!isQiime && !lineage.includes('searchgui_archive')) return undefined;
  const members = await listZipMembers(file);
  const setting = (member: RegExp, pattern: RegExp) =>
    pattern.exec(members.find(({ name }) => member.test(name))?.text ?? '')?.[1]?.trim();
  if (!isQiime) {
    const version = setting(/^searchgui\.properties$/, /^searchgui\.version *=(.{1,100})/m);
    return version ? { searchgui_version: version, searchgui_major_version: version.split('.')[0] ?? '' } : undefined;
  }
  // A long YAML value continues on indented lines.
  const yaml = members.find(({ name }) => /^[^/]+\/metadata\.yaml$/.test(name))?.text ?? '';
  const lines = yaml.replace(/\r?\n +/g, ' ').split('\n');
  const described = (key: string) =>
    lines
      .find((line) => line.startsWith(`${key}:`))
      ?.slice(key.length + 1)
      .trim()
      .replace(/^(['"])(.*)\1$/, '$2');
  const [uuid, type, format = 'null'] = ['uuid', 'type', 'format'].map(described);
  if (!uuid || !type || type.length > TYPE_CHARS_MAX) return undefined;
  return {
    uuid,
    version: setting(/^[^/]+\/VERSION$/, /^framework:(.{1,100})/m) ?? null,
    semantic_type: type,
    // Wrappers select their inputs by the type without its properties.
    semantic_type_simple: type.replace(/ ?% ?\w+\([^()]*\)/g, ''),
    ...(format === 'null' ? {} : { format }),
  };
}
