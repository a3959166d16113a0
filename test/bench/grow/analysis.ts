/**
 * Generates the history of a long analysis, in four equal rounds. A fifth of each round is single jobs, some failed or
 * deleted. The rest is hidden outputs of mapped jobs, in two lists and a list of pairs. Every dataset has its own file.
 */
import { Readable } from 'node:stream';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountGenerator, GeneratedUser } from './folder.js';

const ROUNDS = 4;
const ITEMS_WITH_LISTS_MIN = 100;
const ELEMENTS_PER_ENTRY = 500;
const JOBS_AT_ONCE = 200;

/** A user, and what the API must report of the user's history. */
export interface GeneratedAnalysis extends GeneratedUser {
  items: number;
  expected: { active: number; hidden: number; deleted: number; errors: number; bytes: number; samples: number };
}

export async function generateAnalysis(maker: AccountGenerator, items: number): Promise<GeneratedAnalysis> {
  const { log, blobs, ids } = maker.core;
  const user = await maker.user(0);
  const samples = items < ITEMS_WITH_LISTS_MIN ? 0 : Math.floor(items / ROUNDS / 5);
  const expected = { active: 0, hidden: 0, deleted: 0, errors: 0, bytes: 0, samples };
  let [hid, files] = [0, 0];
  const append = (drafts: DraftLogEntry[]) => log.append(user.account, () => drafts);

  /** Writes jobs as a node does, with one append for the submission and one for the run. Returns their outputs. */
  const runJobs = async (count: number, names: string[], visible: boolean): Promise<string[][]> => {
    const run = async () => {
      const contents = await Promise.all(
        names.map(() => blobs.put(Readable.from([Buffer.from(`chr1\t${++files}\t${user.account}\n`)]))),
      );
      const deleted = visible && hid % 5 === 0;
      const hasFailed = visible && hid % 20 === 1;
      const drafts = maker.createFinishedJob(user, names, { firstHid: hid + 1, contents, visible, hasFailed });
      const outputs = user.datasets.slice(-names.length);
      hid += names.length;
      expected[deleted ? 'deleted' : visible ? 'active' : 'hidden'] += names.length;
      if (hasFailed) expected.errors += names.length;
      for (const { size } of contents) expected.bytes += size;
      await append(drafts.slice(0, -2));
      await append(drafts.slice(-2));
      if (deleted) await append(outputs.map((id) => ({ type: 'dataset.updated', payload: { id, deleted } })));
      return outputs;
    };
    const all: string[][] = [];
    while (all.length < count) {
      maker.signal?.throwIfAborted();
      all.push(...(await Promise.all(Array.from({ length: Math.min(JOBS_AT_ONCE, count - all.length) }, run))));
    }
    return all;
  };

  const collect = async (collectionType: 'list' | 'list:paired', members: string[][]) => {
    const id = ids.next();
    const common = {
      history: user.history,
      hid: ++hid,
      name: `Mapped ${hid}`,
      createdAt: maker.core.runtime.clock.now(),
    };
    const create = (payload: JsonObject) => ({ type: 'collection.created', payload: { ...common, ...payload } });
    await append([create({ id, collectionType, elements: [], implicit: true })]);
    for (let first = 0; first < members.length; first += ELEMENTS_PER_ENTRY) {
      const drafts: DraftLogEntry[] = [];
      const elements = members.slice(first, first + ELEMENTS_PER_ENTRY).map((datasets, index) => {
        const identifier = `sample ${first + index}`;
        if (collectionType === 'list') return { identifier, kind: 'dataset', id: datasets[0] as string };
        const pair = datasets.map((id, side) => ({ identifier: side ? 'reverse' : 'forward', kind: 'dataset', id }));
        const inner = ids.next();
        drafts.push(create({ id: inner, parent: id, collectionType: 'paired', elements: pair }));
        return { identifier, kind: 'collection', id: inner };
      });
      const part = { part: first / ELEMENTS_PER_ENTRY, epoch: 0, attempt: 1 };
      await append([...drafts, { type: 'collection.elements', payload: { id, ...part, elements } }]);
    }
    expected.active += 1;
  };

  for (let round = 1; round <= ROUNDS; round++) {
    const mappedItems = samples === 0 ? 0 : 4 * samples + 3;
    await runJobs(Math.round((items * round) / ROUNDS) - mappedItems - hid, ['out_file1'], true);
    if (samples === 0) continue;
    await collect('list:paired', await runJobs(samples, ['forward', 'reverse'], false));
    const mapped = await runJobs(samples, ['out_file1', 'report'], false);
    for (const output of [0, 1])
      await collect(
        'list',
        mapped.map((outputs) => outputs.slice(output, output + 1)),
      );
  }
  return { ...user, items, expected };
}
