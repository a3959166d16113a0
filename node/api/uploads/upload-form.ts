/** The flat inputs of upload1, Galaxy's older form of an upload, as a list of items. Pure. */

import { z } from 'zod';
import { removeUrlSecrets } from '../../../protocol/account/url-secrets.js';
import { uploadErrors } from '../../data/datasets/errors.js';
import { compositeFiles, namesCompositeFile } from '../../formats/datatypes/composite.js';
import { isSafeRelativePath } from '../../jobs/run-folder/work-files.js';
import { UPLOAD_ITEMS_MAX } from '../../jobs/submit/submission.js';
import { compositeBaseNameSchema, planCompositeUpload } from '../../jobs/upload/composite-upload.js';
import { listUploadNames, removeSourceSecrets } from '../../jobs/upload/download-names.js';
import type { PlannedUploadItem, PlannedUploadSource } from '../../jobs/upload/planned-item.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';
import { createTooManyUploadFilesError } from './server-files.js';
import { PASTED_DATASET_NAME, parsePastedUrls, parseUrlUploadSource } from './upload-source.js';

const ITEMS_MAX = 1000;
const NAME_CHARS_MAX = 1024;

export interface LegacyUploadSources {
  /** Pasted text that begins with one of these schemes is data, and not a list of files to import. */
  unservedSchemes: readonly string[];
  getUserFolderUri(path: string): string;
}

const legacyInputs = z.looseObject({
  file_type: z.string().max(255).nullish(),
  dbkey: z.string().max(255).nullish(),
  force_composite: booleanParam.nullish(),
  'files_metadata|base_name': z.preprocess((name) => name || undefined, compositeBaseNameSchema),
});
type LegacyInputs = z.output<typeof legacyInputs>;

const tagInputs = z.object({
  tags: z.preprocess(
    (tags) => (typeof tags === 'string' ? tags.split(',').filter(Boolean) : (tags ?? [])),
    normalizedTagListSchema,
  ),
});

const userFolderInputs = z.object({
  ftp_files: z.preprocess((paths) => (paths ? [paths].flat() : []), z.array(z.string().max(4096)).max(ITEMS_MAX)),
});

/** Returns the tags that upload1 gives to all its datasets. They arrive as a list or separated by commas. */
export function parseLegacyUploadTags(inputs: unknown): string[] {
  return parseRequestInput(tagInputs, inputs).tags;
}

/** Converts upload1 fields such as `files_0|url_paste` into items. `fileFields` are the fields that came as files. */
export function planUploadForm(
  inputs: unknown,
  fileFields: Iterable<string>,
  sources: LegacyUploadSources,
): PlannedUploadItem[] {
  const fields = parseRequestInput(legacyInputs, inputs);
  const given = new Set([...fileFields, ...Object.keys(fields).filter((name) => fields[name] != null)]);
  return planGroups(fields, listGroupIndexes(given), (index) => given.has(`files_${index}|file_data`), sources);
}

function listGroupIndexes(fieldNames: Iterable<string>): number[] {
  const indexes = [...fieldNames].flatMap((name) => /^files_(\d+)\|/.exec(name)?.[1] ?? []);
  return [...new Set(indexes.map(Number))].sort((a, b) => a - b);
}

function planGroups(
  fields: LegacyInputs,
  indexes: Iterable<number>,
  has: (index: number) => boolean,
  sources: LegacyUploadSources,
): PlannedUploadItem[] {
  const groups = new Map<number, PlannedUploadItem[]>();
  for (const index of indexes) {
    if (has(index) || fields[`files_${index}|url_paste`] || fields[`files_${index}|ftp_files`])
      groups.set(index, planGroup(fields, index, has(index), sources));
    if (groups.size > UPLOAD_ITEMS_MAX) throw createTooManyUploadFilesError();
  }
  const items = [...groups.values()].flat();
  const [first, ...others] = items;
  if (!first) throw uploadErrors('bad-request', { reason: 'it contains neither a file nor pasted text' });
  const baseName = fields['files_metadata|base_name'];
  const extension = fields.file_type ?? 'auto';
  const files = compositeFiles(extension);
  // A single file of a datatype that needs several is stored as an ordinary dataset.
  if (files && (others.length > 0 || files.filter(({ optional }) => !optional).length === 1)) {
    // Names take precedence over positions, so that parts sent in another order are not swapped.
    const areNamed = items.every(({ name }) => namesCompositeFile(files, removeUrlSecrets(name)));
    const parts = [...groups].flatMap(([index, group]) =>
      group.map((one) => ({
        ...one,
        name: (!areNamed && group.length === 1 && files[index]?.name) || removeUrlSecrets(one.name),
      })),
    );
    const name = baseName ?? (readText(fields, 'files_0|NAME') || `Uploaded Composite Dataset (${extension})`);
    return [{ ...first, extension, ...planCompositeUpload({ extension, name, baseName, parts }) }];
  }
  if (!fields.force_composite) return withoutNameSecrets(items);
  const extra = [...groups].flatMap(([index, group]) =>
    group
      .filter((one) => one !== first)
      .map((one) => toExtraFile(one, readText(fields, `files_${index}|NAME`) || String(index - 1))),
  );
  return [{ ...first, name: baseName ?? removeSourceSecrets(first.name, first.source, 'derived'), extra }];
}

/** Withholds the tokens of names that are URLs. `resolveUpload` handles all other names. */
function withoutNameSecrets(items: readonly PlannedUploadItem[]): PlannedUploadItem[] {
  const names = listUploadNames(items, 'derived');
  return items.map((item, index) => (item.name.includes('://') ? { ...item, name: names[index] ?? '' } : item));
}

function toExtraFile({ source, toPosixLines, spaceToTab, autoDecompress }: PlannedUploadItem, path: string) {
  if (path.length > 255 || !isSafeRelativePath(path)) {
    throw uploadErrors('bad-request', {
      reason: `the extra file "${path.slice(0, 255)}" must be named by a relative path`,
    });
  }
  return {
    path,
    source,
    text: { posix: toPosixLines, tabs: spaceToTab },
    ...(autoDecompress ? { archive: { kind: 'detect' as const, dropsRoot: false } } : {}),
  };
}

function readText(fields: LegacyInputs, key: string): string {
  return typeof fields[key] === 'string' ? fields[key] : '';
}

/** Plans the items of one `files_N` group: its file, its pasted text or URLs, and its files in the user's folder. */
function planGroup(
  fields: LegacyInputs,
  index: number,
  hasFile: boolean,
  sources: LegacyUploadSources,
): PlannedUploadItem[] {
  const text = (name: string) => readText(fields, `files_${index}|${name}`);
  const isChosen = (name: string, byDefault: boolean) => {
    const value = fields[`files_${index}|${name}`];
    // An explicit null turns an option off. Python clients send it as "None" in a form.
    return value === undefined
      ? byDefault
      : value !== null && value !== 'None' && parseRequestInput(booleanParam, value);
  };
  const { uuid } = parseRequestInput(z.object({ uuid: z.guid().optional() }), { uuid: text('uuid') || undefined });
  const item = (source: PlannedUploadSource, defaultName: string, decompresses = true): PlannedUploadItem => ({
    name: text('NAME') || defaultName,
    source,
    extension: text('file_type') || fields.file_type || 'auto',
    genomeBuild: text('dbkey') || fields.dbkey || '?',
    toPosixLines: isChosen('to_posix_lines', true),
    spaceToTab: isChosen('space_to_tab', false),
    autoDecompress: isChosen('auto_decompress', decompresses),
    tags: [],
    ...(uuid ? { uuid: uuid.toLowerCase() } : {}),
  });
  const pasted = text('url_paste');
  const urls = parsePastedUrls(pasted, sources.unservedSchemes);
  const items = hasFile ? [item({ kind: 'upload', index }, '')] : [];
  // `listUploadNames` withholds tokens later, but would not recognise a secret that has been cut short.
  const toName = (url: string) => (url.length > NAME_CHARS_MAX ? removeUrlSecrets(url).slice(0, NAME_CHARS_MAX) : url);
  for (const url of urls ?? []) items.push(item(parseUrlUploadSource(url), toName(url)));
  if (!urls && (hasFile ? pasted.trim() : pasted))
    items.push(item({ kind: 'text', text: pasted }, PASTED_DATASET_NAME, false));
  for (const path of parseRequestInput(userFolderInputs, { ftp_files: fields[`files_${index}|ftp_files`] }).ftp_files)
    items.push(item({ kind: 'url', url: sources.getUserFolderUri(path) }, path.slice(path.lastIndexOf('/') + 1)));
  return items;
}
