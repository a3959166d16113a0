/**
 * Converts the result of a collection operation to account log entries. Ids are derived from the job and each element's
 * position, so two nodes that run the same operation do not create duplicates.
 */
import { type Content, draftOf, type JobOutcome } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { type AccountView, contentOf, hidOf, type JobRecord, metadataOf } from '../../../protocol/account/records.js';
import { type Level, levelDrafts, rowDrafts } from '../../data/collections/collection-drafts.js';
import { copyDraft } from '../../data/datasets/copies.js';
import { resultDigest } from '../handover/ranked-outcome.js';
import { foundId } from '../outputs/found.js';
import { checkIdentifiers, type Element, impossible, type Leaf, type Made } from './elements.js';

export type Ending = Pick<JobOutcome, 'epoch' | 'attempt' | 'executor' | 'endedAt' | 'found'>;

/** Maximum number of dataset copies that one operation may create. */
const COPIES_MAX = 20_000;

/**
 * Validates the element identifiers in an operation's result.
 * @throws `operations/impossible`
 */
export function checkMade({ collections = {} }: Made): void {
  for (const elements of Object.values(collections)) checkIdentifiers(elements);
}

/**
 * Builds the log entries for an operation's result, including the job outcome.
 * @throws `operations/impossible`
 */
export function operationDrafts(now: AccountView, job: JobRecord, result: Made, by: Ending): Draft[] {
  checkMade(result);
  const run = { epoch: by.epoch, attempt: by.attempt };
  const drafts: Draft[] = [];
  let hid = now.nextHid(job.history);
  let copies = 0;
  const copied = ({ dataset, tags }: Leaf, key: string): string => {
    const id = foundId(job.id, key);
    copies += 1;
    if (copies > COPIES_MAX) throw impossible(`it would create more than ${COPIES_MAX} datasets`);
    // A copy written by a former home node may have different content, so rewrite it under the same hid.
    const existing = now.get('dataset', id);
    const draft = copyDraft(now, dataset, {
      id,
      history: job.history,
      hid: existing?.hid ?? hid,
      at: by.endedAt,
      sharesJob: true,
    });
    if (draft === undefined) throw impossible(`dataset ${hidOf(dataset)} (${dataset.name}) has no content`);
    if (existing === undefined) hid += 1;
    const payload = { ...draft.payload, visible: false, made: run, ...(tags ? { tags: [...tags] } : {}) };
    drafts.push({ ...draft, payload });
    return id;
  };
  const levelOf = (elements: readonly Element[], path: readonly string[]): Level =>
    elements.map((one) => {
      const { identifier } = one;
      const here = [...path, identifier];
      if ('elements' in one) return { identifier, inner: levelOf(one.elements, here) };
      return { identifier, kind: 'dataset', id: copied(one, JSON.stringify(here)) };
    });
  for (const [output, id] of Object.entries(job.outputCollections ?? {})) {
    const record = now.get('collection', id);
    if (record === undefined) continue;
    const elements = result.collections?.[output] ?? [];
    const level = levelOf(elements, [output]);
    if (record.sheet) {
      drafts.push(...rowDrafts(id, Object.fromEntries(elements.map(({ identifier, row = [] }) => [identifier, row]))));
    }
    const { history, collectionType } = record;
    const base = { history, hid: hidOf(record), createdAt: by.endedAt, job: job.id, collectionType };
    drafts.push(...levelDrafts(id, level, base, run));
  }
  const outputs: Record<string, Content> = {};
  for (const [output, id] of Object.entries(job.outputs)) {
    const given = result.datasets?.[output];
    if (given === undefined) continue;
    const { dataset, name = dataset.name } = given;
    const content = contentOf(now, dataset);
    outputs[output] = content
      ? { ...content, metadata: metadataOf(content, dataset) }
      : discardedContent(dataset.extension);
    const { extension, genomeBuild, tags = [], info } = dataset;
    const update: JsonObject = { id, name, extension };
    for (const [field, value] of Object.entries({ genomeBuild, tags, info })) {
      if (value !== undefined) update[field] = value as JsonValue;
    }
    drafts.push({ type: 'dataset.updated', payload: update });
  }
  // The outcome comes last, so that a node with only a part of the log never shows the job as ended without its elements.
  return [...drafts, outcomeDraft(job, outputs, by)];
}

function outcomeDraft({ id, skipped }: JobRecord, outputs: Record<string, Content>, by: Ending): Draft {
  return draftOf('job.outcome', {
    ...by,
    id,
    state: skipped ? 'skipped' : 'ok',
    ...(skipped ? {} : { result: resultDigest({ outputs, found: by.found }) }),
    exitCode: 0,
    commandLine: '',
    stdout: '',
    stderr: '',
    startedAt: by.endedAt,
    outputs,
  });
}

/** Returns placeholder content for a dataset whose job never reported any. */
function discardedContent(extension: string): Content {
  return { state: 'discarded', extension, files: [], size: 0, peek: '', blurb: '', info: '', metadata: {} };
}
