/** Adds random items to a history, and edits some that it has. */
import { gzipSync } from 'node:zlib';
import type { SimRandom } from '../../sim/random.js';
import type { Server } from './server.js';

const NAMES = ['notes', 'Größe (µm)', 'a/b: "c"', 'two  spaces', '7'];

export interface RandomHistoryOptions {
  getToolId(tool: string): string;
  /** An address for deferred datasets, which nobody fetches. */
  url: string;
}

export async function extendHistory(
  server: Server,
  history: string,
  random: SimRandom,
  options: RandomHistoryOptions,
): Promise<void> {
  const pick = <T>(from: readonly T[]) => random.pick(from) as T;
  const text = (name: string) => ({
    name,
    src: 'pasted',
    ext: 'tabular',
    paste_content: `${name}\t${random.int(0, 1000)}\n`,
  });
  const bytes = (ext: string, content: Buffer) => ({
    name: pick(NAMES),
    src: 'url',
    url: `base64://${content.toString('base64')}`,
    ext,
  });
  const pair = (name: string) => ({ name, elements: [text('forward'), text('reverse')] });
  const dataset = (element: object) => ({ destination: { type: 'hdas' }, elements: [element] });
  const collection = (type: string, elements: object[], more = {}) => ({
    ...{ destination: { type: 'hdca' }, name: pick(NAMES), collection_type: type, elements },
    ...more,
  });
  const targets = [
    dataset({ ...text(pick(NAMES)), dbkey: 'hg19', tags: ['name:first', 'group:a'] }),
    dataset({ ...text('empty'), paste_content: '' }),
    dataset(bytes('fasta.gz', gzipSync(`>one\nACGT${'A'.repeat(random.int(0, 9))}\n`))),
    dataset(bytes('binary', Buffer.from([0, 255, 13, 10, ...random.bytes(40)]))),
    dataset({ name: 'later', src: 'url', url: options.url, ext: 'txt', deferred: true }),
    collection('list:paired', [pair('liver'), pair('10')]),
    collection('list', []),
    collection('sample_sheet', [{ ...text('liver'), row: ['treated', 3] }], {
      column_definitions: [
        { name: 'group', type: 'string', optional: false },
        { name: 'dose', type: 'int', optional: false },
      ],
    }),
  ];
  for (const target of targets) if (random.is(0.35)) await server.upload(history, target);
  await server.waitForJobs(history);

  type Item = { id: string; state: string; history_content_type: string };
  const contents = `histories/${history}/contents`;
  const datasets = (await server.get<Item[]>(`${contents}?v=dev&order=hid-asc`)).filter(
    ({ state, history_content_type: type }) => type === 'dataset' && state === 'ok',
  );
  if (random.is(0.3)) {
    const inputs = { input: { src: 'hda', id: datasets[0]?.id } };
    await server.post('tools', { history_id: history, tool_id: options.getToolId('fail'), inputs });
    await server.waitForJobs(history);
  }
  if (random.is(0.5)) {
    const { id } = await server.post(contents, { source: 'hda', type: 'dataset', content: pick(datasets).id });
    datasets.push({ id, state: 'ok', history_content_type: 'dataset' });
  }
  const edits = [
    { name: pick(NAMES) },
    { annotation: 'A remark' },
    { tags: ['plain', 'name:day1'] },
    { visible: false },
    { deleted: true },
  ];
  for (const edit of edits)
    if (random.is(0.5))
      await server.post(`${contents}/datasets/${pick([...datasets, ...datasets.slice(-1)]).id}`, edit, 'PUT');
  if (random.is(0.5)) await server.post(`histories/${history}`, { annotation: 'About this history' }, 'PUT');
}
