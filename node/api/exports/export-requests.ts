/** This folder serves exports to file sources. This file validates and accepts the requests for them. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { EXPORT_URI_CHARS_MAX } from '../../../protocol/account/kinds/export.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { sanitizePathSegment } from '../../data/datasets/archive-paths.js';
import type { NewExport } from '../../data/exports/archive-exports.js';
import { archiveExportOptionsSchema, toExportOptions } from '../histories/store-download.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';

type Deps = Pick<ApiDeps, 'archiveExports'>;

const FORMATS = ['tgz', 'tar.gz', 'tar', 'rocrate.zip'] as const;
const invocationFormat = z.enum([...FORMATS, 'bco.json']).nullish();
/** Leaves room for the name that an export on completion adds. */
const targetUri = z
  .string()
  .min(1)
  .max(EXPORT_URI_CHARS_MAX - 256);

const writeBody = archiveExportOptionsSchema.extend({
  target_uri: targetUri,
  model_store_format: z.enum(FORMATS).nullish(),
  ignore_errors: booleanParam.nullish(),
});
const invocationBody = writeBody.extend({ model_store_format: invocationFormat });
const completionAction = z.object({
  export_to_file_source: z.strictObject({
    ...archiveExportOptionsSchema.shape,
    target_uri: targetUri,
    format: invocationFormat,
  }),
});

/** Accepts an export of an item that the caller may read in `holder`, and returns its id once it is durable. */
export function requestExport(
  deps: Deps,
  request: FastifyRequest,
  holder: AccountView,
  wanted: NewExport,
): Promise<string> {
  const { view } = requireSignedInUser(request);
  // A link's key contains the id of its item. The export keeps it, because it outlives the session.
  const links = holder.account === view.account ? [] : [...(request.caller.links ?? [])];
  const link = links.findLast((key) => key.includes(wanted.item));
  return deps.archiveExports.request(view, { ...wanted, ...(link && { link }) });
}

/** Handles a `write_store` request for an item that the caller may read in `holder`. */
export async function acceptWriteStore(
  deps: Deps,
  request: FastifyRequest,
  holder: AccountView,
  item: Pick<NewExport, 'of' | 'item'>,
): Promise<components['schemas']['AsyncTaskResultSummary']> {
  const input = parseRequestInput(item.of === 'invocation' ? invocationBody : writeBody, request.body);
  rejectBioComputeOverrides(request.body as Record<string, unknown>, input.model_store_format);
  const id = await requestExport(deps, request, holder, {
    ...item,
    ...toExportOptions(input),
    uri: input.target_uri,
    format: input.model_store_format ?? 'tar.gz',
    ...(input.ignore_errors && { ignoresErrors: true }),
  });
  return { id, ignored: false, name: `write_${item.of}_to`, queue: '' };
}

function rejectBioComputeOverrides(body: Record<string, unknown>, format: string | null | undefined): void {
  const parameter = Object.keys(body).find((name) => name.startsWith('bco_') && body[name]);
  if (parameter && format === 'bco.json') throw apiErrors('bad-parameter', { parameter, reason: 'is not supported' });
}

/**
 * Validates the `export_to_file_source` actions of a request for `runs` workflow runs. Returns a function that builds the
 * entries to write together with each invocation.
 */
export async function prepareCompletionExports(
  deps: Deps,
  view: AccountView,
  actions: readonly Record<string, unknown>[],
  { workflow, runs }: { workflow: string; runs: number },
): Promise<(invocation: string) => DraftLogEntry[]> {
  const builders: ((invocation: string) => DraftLogEntry)[] = [];
  const wanted = actions.filter((action) => 'export_to_file_source' in action);
  for (const action of wanted) {
    const input = parseRequestInput(completionAction, action).export_to_file_source;
    const exports = deps.archiveExports;
    const format = input.format ?? 'rocrate.zip';
    const { path } = await exports.transfers.locate(view.account, input.target_uri, 'folder');
    const isFolder = input.target_uri.endsWith('/') || path === '';
    const named = isFolder ? `${input.target_uri}/${sanitizePathSegment(workflow).slice(0, 50)}.${format}` : undefined;
    const uri = await exports.check(view, named ?? input.target_uri, runs * wanted.length);
    // Runs that share a target would find the name taken.
    const suffix = /(?:\.(?:rocrate|tar|bco))?\.\w+$|$/;
    builders.push((item) =>
      exports.draft({
        of: 'invocation',
        item,
        uri: isFolder || runs > 1 ? uri.replace(suffix, `-${item}$&`) : uri,
        format,
        ...toExportOptions(input),
        isOnCompletion: true,
      }),
    );
  }
  return (invocation) => builders.map((build) => build(invocation));
}
