/**
 * What an operation made, as entries of the log. Ids follow from the job and the place of a thing, so that two nodes that
 * do the same operation make each thing once.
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

/** Copies that one operation may make in all. */
const COPIES_MAX = 20_000;

/** Errors: `operations/impossible`. */
export function checkMade({ collections = {} }: Made): void {
  for (const elements of Object.values(collections)) checkIdentifiers(elements);
}

/** With the outcome. Errors: `operations/impossible`. */
export function operationDrafts(now: AccountView, job: JobRecord, made: Made, by: Ending): Draft[] {
  checkMade(made);
  const run = { epoch: by.epoch, attempt: by.attempt };
  const drafts: Draft[] = [];
  let hid = now.nextHid(job.history);
  let copies = 0;
  const copied = ({ dataset, tags }: Leaf, key: string): string => {
    const id = foundId(job.id, key);
    copies += 1;
    if (copies > COPIES_MAX) throw impossible(`it would make more than ${COPIES_MAX} datasets`);
    // A copy that a former home began may hold other bytes, so it is written again under its number.
    const begun = now.get('dataset', id);
    const draft = copyDraft(now, dataset, {
      id,
      history: job.history,
      hid: begun?.hid ?? hid,
      at: by.endedAt,
      sharesJob: true,
    });
    if (draft === undefined) throw impossible(`dataset ${hidOf(dataset)} (${dataset.name}) has no content`);
    if (begun === undefined) hid += 1;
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
    const elements = made.collections?.[output] ?? [];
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
    const given = made.datasets?.[output];
    if (given === undefined) continue;
    const { dataset, name = dataset.name } = given;
    const content = contentOf(now, dataset);
    outputs[output] = content ? { ...content, metadata: metadataOf(content, dataset) } : nothing(dataset.extension);
    const { extension, genomeBuild, tags = [], info } = dataset;
    const said: JsonObject = { id, name, extension };
    for (const [field, value] of Object.entries({ genomeBuild, tags, info })) {
      if (value !== undefined) said[field] = value as JsonValue;
    }
    drafts.push({ type: 'dataset.updated', payload: said });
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

/** In the place of one whose job never said anything of it. */
function nothing(extension: string): Content {
  return { state: 'discarded', extension, files: [], size: 0, peek: '', blurb: '', info: '', metadata: {} };
}
