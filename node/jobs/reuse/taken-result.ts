/** Turns an earlier job's outcome into another job's own, with every file on this node. */

import { Readable } from 'node:stream';
import { createDraftEntry, getReferencedBlobs, type JobOutcome } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { selectReusableMetrics } from '../../data/provenance/job-figures.js';
import { withholdJobText } from '../../data/provenance/job-references.js';
import { withoutUrlSecrets } from '../../data/sharing/url-secrets.js';
import {
  type DiscoveredOutputList,
  deriveDiscoveredDatasetId,
  listDiscoveredFiles,
  readDiscoveredOutputList,
} from '../outputs/discovered-list.js';
import type { JobOutcomeBaseFields } from '../outputs/outcome.js';
import { withoutListedPeeks } from '../rules/discovered-format.js';
import { type JobInAccount, listDiscoveredDatasets } from './originals.js';
import type { PublishedResult } from './published-results.js';

export interface TakenResultDeps {
  blobs: Pick<BlobStore, 'has' | 'read' | 'put' | 'verify'>;
  fetch(blob: string, size: number | undefined, signal: AbortSignal): Promise<void>;
  clock: Clock;
  /** Aborts when the node stops. */
  stopped: AbortSignal;
}

export interface TakenResult {
  outcome: Omit<JobOutcome, keyof JobOutcomeBaseFields | 'commandLine'>;
  list: DiscoveredOutputList | undefined;
  blobs: string[];
}

const FETCH_MS = 30_000;
/** Below this rate, the job runs instead. */
const FETCH_BYTES_PER_MS_MIN = 500;
const CONCURRENT_FETCHES = 16;
/** Discovered names are cut to this length. */
const NAME_CHARS_MAX = 255;

/**
 * Returns undefined if the discovered datasets cannot be given the names that a run would give them.
 * @throws the error of a transfer
 */
export async function takeResult(
  deps: TakenResultDeps,
  original: PublishedResult,
  own: JobInAccount,
  signal: AbortSignal,
): Promise<TakenResult | undefined> {
  const { job, institution } = original;
  const shown = withholdJobText(job, true).outcome;
  if (job.outcome === undefined || shown === undefined) return undefined;
  const { outputs } = job.outcome;
  const taken = await takeFiles(deps, original, own, { ...shown, outputs, found: job.outcome.found }, signal);
  if (taken === undefined) return undefined;
  const { found, list, blobs } = taken;
  const { exitCode, message, matchedRules, stdout, stderr, stdoutBlob, stderrBlob, toolVersion } = shown;
  return {
    outcome: {
      state: 'ok',
      startedAt: null,
      exitCode,
      message,
      matchedRules,
      toolVersion,
      stdout,
      stderr,
      stdoutBlob,
      stderrBlob,
      outputs: Object.fromEntries(
        Object.entries(outputs).map(([name, content]) => [name, { ...content, info: withoutUrlSecrets(content.info) }]),
      ),
      found,
      metrics: selectReusableMetrics(shown.metrics),
      reusedFrom: { history: job.history, job: job.id, institution, endedAt: shown.endedAt },
    },
    list,
    blobs,
  };
}

/** Like `takeResult`, for a job of the same account. Nothing is withheld. */
export async function takeOwnResult(
  deps: TakenResultDeps,
  original: JobInAccount,
  own: JobInAccount,
  signal: AbortSignal,
): Promise<TakenResult | undefined> {
  const { outcome } = original.job;
  const taken = outcome && (await takeFiles(deps, original, own, outcome, signal));
  return (
    taken && { outcome: { ...outcome, startedAt: null, found: taken.found }, list: taken.list, blobs: taken.blobs }
  );
}

/** Fetches the files that `outcome` names, and stores the list of discovered datasets under the new job's names. */
async function takeFiles(
  deps: TakenResultDeps,
  original: JobInAccount,
  own: JobInAccount,
  outcome: Omit<JobOutcome, 'id'>,
  signal: AbortSignal,
) {
  const named = getReferencedBlobs(createDraftEntry('job.outcome', { ...outcome, id: original.job.id }));
  await fetchFiles(deps, named, signal);
  const theirs = await readDiscoveredOutputList(deps.blobs, outcome);
  const list = theirs && relabel(withoutListedPeeks(theirs), original, own);
  if (theirs && !list) return undefined;
  const discovered = listDiscoveredFiles(list);
  await fetchFiles(deps, discovered, signal);
  const stored = list && (await deps.blobs.put(Readable.from([Buffer.from(JSON.stringify(list))])));
  const found = stored && { blob: stored.blob, size: stored.size };
  return { found, list, blobs: [...new Set([...named, ...discovered].map(({ blob }) => blob))] };
}

async function fetchFiles(
  { blobs, fetch, clock, stopped }: TakenResultDeps,
  files: readonly { blob: string; size?: number | undefined }[],
  signal: AbortSignal,
): Promise<void> {
  for (let first = 0; first < files.length; first += CONCURRENT_FETCHES) {
    const some = files.slice(first, first + CONCURRENT_FETCHES);
    const bytes = some.reduce((sum, { size = 0 }) => sum + size, 0);
    await runWithTimeout(clock, FETCH_MS + bytes / FETCH_BYTES_PER_MS_MIN, signal, (limit) => {
      const fetches = some.map(async ({ blob, size }) => {
        if (!blobs.has(blob) || (await blobs.verify?.(blob, 'job', stopped)) === false) await fetch(blob, size, limit);
      });
      return raceWithAbortSignal(Promise.all(fetches), limit);
    });
  }
}

/** A discovered dataset without a name of its own is called `LABEL (DESIGNATION)`, and a label has the owner's item numbers. */
function relabel(
  list: DiscoveredOutputList,
  original: JobInAccount,
  own: JobInAccount,
): DiscoveredOutputList | undefined {
  const checked = new Set(listDiscoveredDatasets(original).map(({ id }) => id));
  const datasets: DiscoveredOutputList['datasets'] = [];
  for (const dataset of list.datasets) {
    const { key, name } = dataset;
    if (!checked.has(deriveDiscoveredDatasetId(original.job.id, key))) return undefined;
    const [output = ''] = key.split('/');
    const [theirs, label] = [original, own].map(
      ({ view, job }) => view.get('dataset', job.outputs[output] ?? '')?.name,
    );
    const suffix = ` (${key.slice(output.length + 1)})`;
    if (name === theirs + suffix) datasets.push({ ...dataset, name: (label + suffix).slice(0, NAME_CHARS_MAX) });
    else if (label !== undefined && (name.endsWith(')') || name.length >= NAME_CHARS_MAX)) return undefined;
    else datasets.push(dataset);
  }
  return { ...list, datasets };
}
