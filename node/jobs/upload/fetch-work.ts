/** Builds the description of an upload that a handler receives: each file's source and its target output. */
import { dirname } from 'node:path';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { SpooledUploadItem } from '../job.js';
import { listEmptyUploadLists } from '../rules/empty-lists.js';
import { classifyUpload } from '../rules/transfers.js';
import { getJobRunFolderPaths, type JobRunWorkload, type UploadJobFileSpec } from '../run-spec.js';
import { uploadOutputName } from '../submit/submission.js';
import { getKeptFilesFolder } from './kept-files.js';

export function buildUploadWorkload(
  { job, view }: { job: JobRecord; view: AccountView },
  files: readonly SpooledUploadItem[],
  folder: string,
  outputFile: (name: string) => string,
): JobRunWorkload {
  const paths = getJobRunFolderPaths(folder);
  const { isTransfer } = classifyUpload(files);
  const downloads = isTransfer ? getKeptFilesFolder(dirname(folder), job.id) : paths.temporary;
  const items = files.map((file, index): UploadJobFileSpec => {
    const { name, toPosixLines, spaceToTab, autoDecompress, extension, genomeBuild, tags } = file;
    const output = uploadOutputName(index);
    const isDeclared = job.outputs[output] !== undefined;
    const local = (source: SpooledUploadItem['source'], number: string) => {
      if (source.kind === 'file') return { file: source.path };
      const { kind: _, ...remote } = source;
      return { file: `${downloads}/${number}`, remote };
    };
    const { file: source, remote } = local(file.source, `${index}`);
    const extra = file.extra?.map(({ source, ...one }, place) => ({ ...one, ...local(source, `${index}-${place}`) }));
    return {
      name,
      source,
      toPosixLines,
      spaceToTab,
      autoDecompress,
      ...(file.source.kind === 'file' && file.source.scan ? { scan: file.source.scan } : {}),
      ...(remote === undefined ? {} : { remote }),
      ...(file.originUri === undefined ? {} : { originUri: file.originUri }),
      ...(file.info === undefined ? {} : { info: file.info }),
      ...(extra === undefined ? {} : { extra }),
      ...(file.archive === undefined ? {} : { archive: file.archive }),
      ...(file.takesServerName ? { takesServerName: true } : {}),
      ...(file.isPage ? { isPage: true } : {}),
      ...(file.baseName === undefined ? {} : { baseName: file.baseName }),
      ...(file.isDeferred ? { isDeferred: true } : {}),
      ...(file.sourceNode === undefined ? {} : { sourceNode: file.sourceNode }),
      ...(file.createdFrom === undefined ? {} : { createdFrom: file.createdFrom }),
      ...(file.link ? { link: file.link } : {}),
      ...(file.hashes === undefined ? {} : { hashes: file.hashes }),
      ...(isDeclared ? {} : { place: file.place ?? { identifiers: [] }, tags, genomeBuild }),
      output: { name: output, file: isDeclared ? outputFile(output) : `${paths.found}/${index}`, extension },
    };
  });
  const collections = Object.entries(job.outputCollections ?? {}).map(([name, id]) => ({
    name,
    collectionType: view.get('collection', id)?.collectionType ?? 'list',
    emptyLists: listEmptyUploadLists(job, name),
  }));
  return {
    kind: 'fetch',
    items,
    ...(collections.length > 0 ? { collections } : {}),
    ...(isTransfer && { transfer: { account: view.account } }),
  };
}
