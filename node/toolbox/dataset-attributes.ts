/** Resolves dataset attributes for which the user, the wrapper and the content may give different values. */
import type { ToolInputDataset } from './tool.js';

/**
 * Returns a dataset's datatype: the one set by the user or the wrapper, otherwise the one detected from its content.
 */
export function getEffectiveExtension({ record, content }: ToolInputDataset): string {
  const undecided = record.extension === '' || record.extension === 'auto' || record.extension === '_sniff_';
  // Like an unfinished upload, a deferred dataset whose name does not tell its datatype has none yet.
  const isUnknown = content?.deferred && /^(?:data|txt|gz|bz2|zip)$/.test(content.extension);
  if (isUnknown && (undecided || (record.extension === content.extension && content.deferred?.extension === 'auto')))
    return 'auto';
  return undecided ? (content?.extension ?? (record.extension || 'auto')) : record.extension;
}

export function getEffectiveGenomeBuild({ record, content }: Pick<ToolInputDataset, 'record' | 'content'>): string {
  const known = record.genomeBuild ?? content?.metadata.dbkey;
  const build = Array.isArray(known) ? known[0] : known;
  return typeof build === 'string' && build !== '' ? build : '?';
}
