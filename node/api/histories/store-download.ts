/** Streams export archives as they are generated, without storing them on the node. */

import { Readable } from 'node:stream';
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { ProgressReporter } from '../../data/bulk/progress.js';
import { addProducingJobs } from '../../data/model-store/crate-software.js';
import {
  type ArchiveExportOptions,
  type ExportArchiveFile,
  type FilteredHistoryExportOptions,
  iterateMemberText,
} from '../../data/model-store/export.js';
import type { ArchiveFormat } from '../../data/model-store/exports.js';
import { RoCrateBuilder, type RoCrateDatasetDescriber, type RoCrateRoot } from '../../data/model-store/ro-crate.js';
import { coalesceChunks } from '../../formats/archives/coalesce.js';
import { computeStoredGzipLength, streamGzip } from '../../formats/archives/gzip-writer.js';
import { computeTarLength, streamTarArchive, type TarFileToWrite } from '../../formats/archives/tar.js';
import { computeZipLength, streamZipArchive } from '../../formats/archives/zip-writer.js';
import { createDisconnectSignal, formatContentDisposition } from '../datasets/display.js';
import type { ApiDeps } from '../http/context.js';
import { getCallerFairShare } from '../http/request-share.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';

/** Maps Galaxy's export format names to archive formats. */
export const ARCHIVE_FORMATS = {
  tgz: 'tar.gz',
  'tar.gz': 'tar.gz',
  tar: 'tar',
  'rocrate.zip': 'zip',
} as const satisfies Record<string, ArchiveFormat>;

export const archiveExportOptionsSchema = z.object({
  include_files: booleanParam.nullish(),
  include_deleted: booleanParam.nullish(),
  include_hidden: booleanParam.nullish(),
});

export function toExportOptions(input: z.output<typeof archiveExportOptionsSchema>): ArchiveExportOptions {
  return {
    includeFiles: input.include_files ?? true,
    includeDeleted: input.include_deleted ?? false,
    includeHidden: input.include_hidden ?? false,
  };
}

const archiveBody = archiveExportOptionsSchema.extend({
  model_store_format: z.enum(['tgz', 'tar.gz', 'tar', 'rocrate.zip']).nullish(),
});

/** Parses the format and options from a request to prepare an export archive. */
export function parseArchiveExportRequest(body: unknown): ArchiveExportOptions & { format: ArchiveFormat } {
  const input = parseRequestInput(archiveBody, body ?? {});
  return { format: ARCHIVE_FORMATS[input.model_store_format ?? 'tar.gz'], ...toExportOptions(input) };
}

/** Builds the response for a prepared download. Clients poll `storage_request_id`; the task is marked as ignored. */
export function toPreparedDownload(id: string): components['schemas']['AsyncFile'] {
  return { storage_request_id: id, task: { id, ignored: true, name: null, queue: null } };
}

/** `history` is that of the exported items, and is undefined for a single dataset. */
export interface ExportedPlace {
  view: AccountView;
  history: string | undefined;
}

const SMALL_HISTORY_ITEMS = 1000;
/** The common datatypes whose files are compressed. `streamGzip` recognises the others by their content. */
const COMPRESSED_FILE = /[._](?:gz|tgz|bz2|xz|zip|bgzip|bam|cram|bcf|bigwig|bigbed|sra|pod5|qza|rds|rdata|png|jpg)$/;
const COMPRESSED_SHARE_MIN = 0.95;
const STEPS_PER_MEMBER = 2;
/** Opening a member takes about as long as sending so many bytes. */
const BYTES_PER_MEMBER = 32 * 1024;

/** Shows the caller that a large history is being read for an archive. A smaller one is done before she could see it. */
export function openExportProgress(
  { histories }: Pick<ApiDeps, 'histories'>,
  account: string | undefined,
  { view, history = '' }: ExportedPlace,
) {
  const isLarge = view.nextHid(history) > SMALL_HISTORY_ITEMS;
  const subject = { action: 'Exporting from', histories: [history], name: view.get('history', history)?.name };
  return { isLarge, ...histories.progress.open(account ?? '', isLarge && account ? subject : undefined) };
}

export function buildRoCrateRoot(
  { clock }: Pick<ArchivePlanDeps, 'clock'>,
  view: AccountView,
  input: Pick<RoCrateRoot, 'name' | 'description' | 'license'>,
): RoCrateRoot {
  const owner = view.get('account', view.account)?.username ?? 'a visitor';
  return { ...input, published: new Date(clock.now()).toISOString(), owner };
}

export function createRoCrateDatasetDescriber(
  { datasets, datatypes }: Pick<ApiDeps, 'datasets' | 'datatypes'>,
  view: AccountView,
): RoCrateDatasetDescriber {
  return (id) => {
    const { record, extension } = datasets.get(view, id);
    return { name: record.name, mimetype: datatypes.get(extension)?.mimetype ?? 'application/octet-stream' };
  };
}

/** An archive whose members are known. Their content is read when it is streamed. */
export interface ExportArchive {
  name: string;
  format: ArchiveFormat;
  members: readonly ExportArchiveFile[];
}

export type ArchivePlanDeps = Pick<ApiDeps, 'datasets' | 'datatypes' | 'fileSourceCatalog'> & {
  clock: Pick<ApiDeps['clock'], 'now'>;
};
export type ArchivePlanOptions = FilteredHistoryExportOptions & { format: ArchiveFormat };

/** The zip format is an RO-Crate, so it also gets a metadata file. */
export async function addRoCrateMetadata(
  deps: ArchivePlanDeps,
  view: AccountView,
  { name, description, format, members }: ExportArchive & { description: string },
): Promise<ExportArchive> {
  if (format !== 'zip') return { name, format, members };
  const yielder = new EventLoopYielder('planning an archive');
  const crate = new RoCrateBuilder(buildRoCrateRoot(deps, view, { name, description }));
  await yielder.run(crate.addFiles(members, createRoCrateDatasetDescriber(deps, view)));
  await yielder.run(addProducingJobs(crate, view, members));
  return { name, format, members: [await yielder.run(crate.member()), ...members] };
}

/** Whether compression could save at most 5 %. Without it the size is known, so WebDAV needs no copy on this node. */
function isMostlyCompressed(members: ExportArchive['members']): boolean {
  const sum = (some: ExportArchive['members']) => some.reduce((total, { size }) => total + size, 0);
  return sum(members.filter(({ path }) => COMPRESSED_FILE.test(path))) > sum(members) * COMPRESSED_SHARE_MIN;
}

/** Returns the size of an archive, unless that depends on its compression. */
export function computeArchiveLength({ format, members }: ExportArchive): number | undefined {
  if (format === 'tar.gz')
    return isMostlyCompressed(members) ? computeStoredGzipLength(computeTarLength(members)) : undefined;
  return format === 'zip' ? computeZipLength(members) : computeTarLength(members);
}

/** Generates an archive. If a file cannot be read, it fails instead of ending, so that it does not look complete. */
export async function* streamExportArchive(
  { datasets }: Pick<ApiDeps, 'datasets'>,
  view: AccountView,
  { format, members }: ExportArchive,
  signal: AbortSignal,
  report?: ProgressReporter,
): AsyncGenerator<Uint8Array> {
  const reach = datasets.fetchAhead(
    members.map((member) => ('text' in member ? { view } : { view, dataset: member.dataset, file: member.file })),
    signal,
  );
  const weigh = ({ size }: ExportArchiveFile) => size + BYTES_PER_MEMBER;
  const total = members.reduce((sum, member) => sum + weigh(member), 0);
  let sent = 0;
  // Small files are read without waiting, and a fast client never makes the stream wait either.
  const yielder = new EventLoopYielder('sending an archive');
  const opened = members.values().map(
    (member, index): TarFileToWrite => ({
      path: member.path,
      size: member.size,
      open: async () => {
        reach(index);
        report?.('sending', sent / total);
        sent += weigh(member);
        if (yielder.isDue(STEPS_PER_MEMBER)) await yielder.pause();
        if ('text' in member) return streamPages(iterateMemberText(member), yielder);
        const file = member.file === undefined ? {} : { file: member.file };
        return (await datasets.open(view, member.dataset, { ...file, signal, isInArchive: true })).stream();
      },
    }),
  );
  const plain = coalesceChunks(format === 'zip' ? streamZipArchive(opened) : streamTarArchive(opened));
  yield* format === 'tar.gz' ? streamGzip(plain, { storesAll: isMostlyCompressed(members) }) : plain;
}

export async function sendModelStore(
  deps: Pick<ApiDeps, 'datasets' | 'histories'>,
  reply: FastifyReply,
  place: ExportedPlace,
  plan: () => Promise<ExportArchive>,
): Promise<unknown> {
  const { isLarge, report, end } = openExportProgress(deps, reply.request.caller.account, place);
  const signal = createDisconnectSignal(reply);
  // The client may have left while its download was checked.
  if (reply.raw.closed) end();
  else signal.addEventListener('abort', end);
  report('waiting');
  // An archive's item lists stay in memory until they are sent.
  if (isLarge) await getCallerFairShare(reply.request).reserve('export');
  report('preparing');
  const archive = await plan();
  const { name, format } = archive;
  const isZip = format === 'zip';
  reply.type(isZip ? 'application/zip' : format === 'tar' ? 'application/x-tar' : 'application/gzip');
  reply.header('content-disposition', formatContentDisposition(`${name}.${isZip ? 'rocrate.zip' : format}`));
  reply.header('x-content-type-options', 'nosniff').header('cache-control', 'private, no-cache');
  // Send Content-Length so that truncation is detected: Caddy 2.6 hides it otherwise, and tar readers may not notice.
  if (format === 'tar') reply.header('content-length', computeArchiveLength(archive));
  const bytes = streamExportArchive(deps, place.view, archive, signal, report);
  return reply.send(Readable.from(bytes, { objectMode: false }));
}

async function* streamPages(pages: Iterable<Buffer>, yielder: EventLoopYielder): AsyncIterable<Uint8Array> {
  let isFirst = true;
  for (const page of pages) {
    if (!isFirst) await yielder.pause();
    isFirst = false;
    yield page;
  }
}
