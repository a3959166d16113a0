/**
 * A transfer's plan: the items of its upload, which a new home needs in order to run it. The plan is sealed as a whole,
 * because URLs, headers and forms may be secret. It has no uploaded or pasted bytes, and none of this node's paths.
 */

import { gunzipSync, gzipSync } from 'node:zlib';
import { z } from 'zod';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { ReleaseGate } from '../../../protocol/releases/gate.js';
import type { UrlSecrets } from '../../accounts/url-secrets/url-secrets.js';
import type { FileSource, SpooledUploadItem } from '../job.js';
import { classifyUpload } from '../rules/transfers.js';
import { getUploadSourceNode } from './submission.js';

export interface TransferPlanDeps {
  secrets: Pick<UrlSecrets, 'sealText' | 'openText'> | undefined;
  releaseGate: Pick<ReleaseGate, 'isOpen'>;
}

/** Above the size of any request. It protects against a damaged entry. */
const PLAN_BYTES_MAX = 256 * 2 ** 20;

const source = z.union([
  z.looseObject({ kind: z.literal('url'), url: z.string() }),
  z.object({ kind: z.literal('file'), path: z.literal('') }),
]);
const planSchema = z.array(
  z.looseObject({ name: z.string(), source, extra: z.array(z.looseObject({ source })).optional() }),
);

/** Maps each source of an upload. `key` is its position, which names its file on every node. */
export function mapUploadSources(
  items: readonly SpooledUploadItem[],
  map: (source: FileSource, key: string) => FileSource,
): SpooledUploadItem[] {
  return items.map(({ source, extra, ...item }, index) => ({
    ...item,
    source: map(source, `${index}`),
    ...(extra && { extra: extra.map((one, place) => ({ ...one, source: map(one.source, `${index}-${place}`) })) }),
  }));
}

export function listUploadSources(items: readonly SpooledUploadItem[]): { key: string; source: FileSource }[] {
  const listed: { key: string; source: FileSource }[] = [];
  mapUploadSources(items, (source, key) => {
    listed.push({ key, source });
    return source;
  });
  return listed;
}

/**
 * Adds the plan to the entries of one upload job, if that is a transfer which may move. Release 0.6.0 cannot run a
 * plan, so none is written while the release gate is shut.
 */
export function addTransferPlan(
  { secrets, releaseGate }: TransferPlanDeps,
  view: AccountView,
  drafts: DraftLogEntry[],
  items: readonly SpooledUploadItem[],
): DraftLogEntry[] {
  if (secrets === undefined || !releaseGate.isOpen || !classifyUpload(items).mayMove) return drafts;
  const plan = mapUploadSources(items, (one) => (one.kind === 'file' ? { kind: 'file', path: '' } : one));
  const { id: transferPlan, drafts: sealed } = secrets.sealText(
    view,
    gzipSync(JSON.stringify(plan)).toString('base64'),
  );
  const isJob = ({ type }: DraftLogEntry) => type === 'job.submitted';
  const jobs = drafts.filter(isJob).map(({ type, payload }) => ({ type, payload: { ...payload, transferPlan } }));
  // The job comes last, so that a home with a part of the log never runs it without its outputs.
  return [...sealed, ...drafts.filter((draft) => !isJob(draft)), ...jobs];
}

/** Returns a job's plan, whose local files have empty paths. Undefined if this node cannot read it. */
export function readTransferPlan(
  { secrets }: Pick<TransferPlanDeps, 'secrets'>,
  view: AccountView,
  { transferPlan = '' }: JobRecord,
): SpooledUploadItem[] | undefined {
  const text = secrets?.openText(view, transferPlan);
  if (text === undefined) return undefined;
  try {
    const json = gunzipSync(Buffer.from(text, 'base64'), { maxOutputLength: PLAN_BYTES_MAX }).toString('utf8');
    const items = planSchema.parse(JSON.parse(json)) as unknown as SpooledUploadItem[];
    return classifyUpload(items).mayMove ? items : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the PeerId of the node that runs a transfer, or undefined if the job has no plan and so cannot move. */
export function getTransferNode(job: JobRecord | undefined): string | undefined {
  return job?.transferPlan === undefined ? undefined : (job.transferNode ?? getUploadSourceNode(job));
}
