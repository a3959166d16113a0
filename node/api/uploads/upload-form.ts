/** The flat inputs of upload1, Galaxy's older form of an upload, as a list of items. Pure. */
import { z } from 'zod';
import { uploadErrors } from '../../data/datasets/errors.js';
import type { PlannedUploadItem } from '../../jobs/upload/planned-item.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';
import { PASTED_DATASET_NAME, parsePastedUrls, parseUrlUploadSource } from './upload-source.js';

const ITEMS_MAX = 1000;

const legacyInputs = z.looseObject({
  file_type: z.string().max(255).nullish(),
  dbkey: z.string().max(255).nullish(),
});

/**
 * Converts upload1 fields such as `files_0|url_paste` into items. `has` tells whether the form has a file at an index.
 */
export function planLegacyUpload(inputs: unknown, has: (index: number) => boolean): PlannedUploadItem[] {
  const fields = parseRequestInput(legacyInputs, inputs);
  const text = (key: string) => (typeof fields[key] === 'string' ? (fields[key] as string) : undefined);
  const isSet = (key: string) => fields[key] !== undefined && fields[key] !== null;
  const items: PlannedUploadItem[] = [];
  for (let index = 0; index < ITEMS_MAX; index += 1) {
    const key = (name: string) => `files_${index}|${name}`;
    const pasted = text(key('url_paste'));
    if (!has(index) && !pasted) {
      if (isSet(key('ftp_files'))) {
        throw uploadErrors('not-offered', {
          what: 'Uploading by FTP',
          mend: 'Upload the file from your computer instead.',
        });
      }
      if (Object.keys(fields).some((name) => name.startsWith(`files_${index + 1}|`))) continue;
      break;
    }
    const chosen = (name: string) => isSet(key(name)) && parseRequestInput(booleanParam, fields[key(name)]);
    const named = text(key('NAME')) ?? '';
    const urls = has(index) ? undefined : parsePastedUrls(pasted ?? '');
    const common = {
      extension: text(key('file_type')) || fields.file_type || 'auto',
      genomeBuild: text(key('dbkey')) || fields.dbkey || '?',
      // Convert line endings by default. An explicit null disables the conversion.
      toPosixLines: fields[key('to_posix_lines')] === undefined ? true : chosen('to_posix_lines'),
      spaceToTab: chosen('space_to_tab'),
      // As in upload1's form, decompress by default, except for pasted text.
      autoDecompress:
        fields[key('auto_decompress')] === undefined ? has(index) || urls !== undefined : chosen('auto_decompress'),
      tags: [],
    };
    if (has(index)) items.push({ ...common, name: named, source: { kind: 'upload', index } });
    else if (urls === undefined) {
      items.push({ ...common, name: named || PASTED_DATASET_NAME, source: { kind: 'text', text: pasted ?? '' } });
    } else
      for (const url of urls)
        items.push({
          ...common,
          name: named || withoutPassword(url).slice(0, 1024),
          source: parseUrlUploadSource(url),
        });
  }
  if (items.length === 0) throw uploadErrors('bad-request', { reason: 'it contains neither a file nor pasted text' });
  return items;
}

/** Removes credentials from a URL, because it becomes a dataset name that other users may see. */
function withoutPassword(url: string): string {
  return url.replace(/^([a-z0-9]+:\/\/)[^/?#]*@/i, '$1');
}
