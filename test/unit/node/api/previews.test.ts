/** Tests what the eye icon shows, and the titles and file names that go with it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { renderDatasetPeek } from '../../../../node/api/serializers/dataset.js';
import { compressBgzfBlock } from '../../../../node/formats/datatypes/bgzf-reader.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

const READS = '@r\nACGT\n+\nIIII\n';
/** What bzip2 makes of `READS`, of 200 million letters, and of an empty file. */
const BZIP2_READS = Buffer.from('QlpoOTFBWSZTWcBDNIMAAANWgEAQAAhooAQAEAAgADEAMCAaYhVsCSjON+LuSKcKEhgIZpBg', 'base64');
const BZIP2_BOMB = Buffer.from(
  'QlpoOTFBWSZTWcJtKvMBX44BAKAAAAggADCATUZCoCWpCoCXMUFZJlNZwm0q8wFfjgEAoAAACCAAMIBNRkKgJakKgJcxQVkmU1nCbSrzAV+OAQCgAAAIIAAwgE1GQqAlqQqAlzFBWSZTWcJtKvMBX44BAKAAAAggADCATUZCoCWpCoCXMUFZJlNZxa63xwB9ooEIoAACAAAIIAAwzAmqaZKkQbVFSIPF3JFOFCQfXuxTQA==',
  'base64',
);
const BZIP2_EMPTY = Buffer.from('QlpoORdyRThQkAAAAAA=', 'base64');
const IN_FRAME = { 'sec-fetch-dest': 'iframe' };
const PLAIN_TEXT = 'text/plain; charset=utf-8';

const read = (name: string) => readFileSync(join(packageRoot(), 'test/data/previews', name));
const repeat = (bytes: Buffer, count: number) => Buffer.concat(Array(count).fill(bytes));
let api: TestApi;
let ana: TestUser;
let history: string;

beforeAll(async () => {
  api = await openTestApi({}, createDatatypes());
  ana = await api.user('ana');
  history = (await ana.post('/api/histories', {})).body.id;
});
afterAll(closeTestApis);

async function store(extension: string, bytes: string | Buffer): Promise<string> {
  const outputs = [{ name: 'out', label: 'data', extension, hidden: false }];
  const submission = { history, tool: 'cat1', toolVersion: '1', state: {}, inputs: {}, outputs };
  const [submitted] = await api.jobs.submit(ana.account, [submission]);
  await api.jobs.finish(ana.account, submitted?.job ?? '', { out: bytes }, undefined, { out: { extension } });
  return submitted?.outputs.out ?? '';
}

function openInBrowser(path: string, { account } = ana, headers = IN_FRAME) {
  const browser = api.browser();
  browser.cookies.set('galaxysession', api.core.accounts.sessions.issue(account).token);
  return browser.get(path, headers);
}

async function eye(extension: string, bytes: string | Buffer) {
  expect((await ana.get(`/api/datatypes/${extension}`)).body.display_behavior).toBe('inline');
  const response = await openInBrowser(`/datasets/${await store(extension, bytes)}/display/?preview=True`);
  expect(response.headers['content-security-policy']).not.toMatch(/allow-scripts|script-src '(self|unsafe)/);
  return response;
}

it('tells the client which datatypes are images, and which can only be downloaded', async () => {
  const { ext_to_class_name: names, class_to_classes: classes } = JSON.parse(
    (await ana.get('/api/datatypes/mapping')).text,
  );
  const images = Object.keys(names).filter((type) => classes[names[type]]['galaxy.datatypes.images.Image']);
  expect(images).toEqual(['bmp', 'gif', 'jpg', 'png', 'svg']);
  const behaviour = async (type: string) => (await ana.get(`/api/datatypes/${type}`)).body.display_behavior;
  for (const type of images) expect(await behaviour(type), type).toBe('inline');
  for (const type of ['cram', 'bcf', 'tar.gz', 'nii1.gz', 'zip']) expect(await behaviour(type), type).toBe('download');
});

it.each<[string, string | Buffer, string?]>([
  ['fastqsanger.gz', gzipSync(READS)],
  ['fastqsanger.bz2', BZIP2_READS],
  ['vcf_bgzip', repeat(compressBgzfBlock(Buffer.from(READS)), 2), READS + READS],
  ['bed_tabix.gz', compressBgzfBlock(Buffer.from(READS))],
  ['fasta.gz', READS],
  ['csv', READS],
  ['pdb', READS],
  ['phyloxml', '<a><b/></a>', '<a><b/></a>'],
  [
    'bam',
    read('one-read.bam'),
    '@HD|VN:1.6|SO:coordinate\n@SQ|SN:c|LN:100\nr1|0|c|1|60|4M|*|0|0|ACGT|IIII|NM:i:0|XS:Z:a b\n',
  ],
])('shows %s as plain text', async (extension, bytes, shown = READS) => {
  const { headers, text } = await eye(extension, bytes);
  expect([headers['content-type'], text.replaceAll('\t', '|')]).toEqual([PLAIN_TEXT, shown]);
});

it.each([
  ['txt', Buffer.alloc(1_000_001, 'a')],
  ['fasta.gz', repeat(gzipSync(Buffer.alloc(2_000_000, 'a')), 1000)],
  ['fasta.bz2', BZIP2_BOMB],
])('shows the first megabyte of a large %s file, and says so', async (extension, bytes) => {
  const { text, headers } = await eye(extension, bytes);
  expect([headers['x-content-truncated'], /<pre>\n(a*)<\/pre>/.exec(text)?.[1]?.length]).toEqual(['1000000', 1e6]);
  expect(text).not.toContain('only its start is shown');
});

it('says in the page itself that it shows only the start, if it is outside the client', async () => {
  const path = `/datasets/${await store('txt', Buffer.alloc(1_000_001, 'a'))}/display/?preview=True`;
  expect((await openInBrowser(path, ana, { 'sec-fetch-dest': 'document' })).text).toContain('only its start is shown');
});

it('stops at a long series of empty bzip2 streams', async () => {
  expect((await eye('fasta.bz2', repeat(BZIP2_EMPTY, 100_000))).headers).toHaveProperty('x-content-truncated');
});

it('says what cannot be shown, and keeps markup as text', async () => {
  const cutOff = (await eye('fasta.gz', gzipSync('<script>\n').subarray(0, -8))).text;
  expect(cutOff).toMatch(/The rest cannot be read as fasta\.gz.*&lt;script&gt;/s);
  expect((await eye('bam', 'text')).text).toContain('This dataset cannot be read as bam');
  expect((await eye('gz', gzipSync(Buffer.alloc(99)))).text).toContain('cannot be shown as text');
  expect((await eye('tiff', read('jpeg.tiff'))).text).toMatch(/This image uses a compression.*Download it/);
});

it('shows a dataset of the datatype “data” if its content is text', async () => {
  const preview = async (bytes: string | Buffer) =>
    ana.get(`/api/datasets/${await store('data', bytes)}/display?preview=True`);
  expect(await preview('a < b\n')).toMatchObject({ text: 'a < b\n', headers: { 'content-type': PLAIN_TEXT } });
  expect((await preview(Buffer.alloc(99))).text).toContain('cannot be shown as text');
});

it('shows a TIFF file to a browser as PNG, and gives scripts the file', async () => {
  const bytes = read('stack-16.tiff');
  expect((await eye('tiff', bytes)).text).toMatch(
    /Only the first image.*1000 to 1195.*src="data:image\/png;base64,iVBOR/,
  );
  const { headers } = await ana.get(`/datasets/${await store('tiff', bytes)}/display?preview=True`);
  expect(headers).toMatchObject({ 'content-type': 'image/tiff', 'content-length': String(bytes.length) });
});

it.each([
  [
    '<style>a{background:url("data:image/png;base64,AA")}</style><a href="#M0"><img src="data:image/png;base64,AA">',
    false,
  ],
  ['<SCRIPT>draw()</SCRIPT>', true],
  ['<body onload="draw()">', true],
  ['<img src="plot.png">', true],
  ['<link rel=stylesheet href=a.css>', true],
])('warns about the HTML page %s only if a part is blocked', async (html, isWarned) => {
  const { text } = await eye('html', html);
  expect([text.includes('may be missing'), text.includes('?framed=true')]).toEqual([isWarned, true]);
});

it('searches all of a long HTML page, and is not misled where its chunks end', async () => {
  const images = '<img src="data:image/png;base64,AAA">'.repeat(60_000);
  expect((await eye('html', images)).text).not.toContain('may be missing');
  expect((await eye('html', `${images}<script>draw()</script>${images}`)).text).toContain('may be missing');
});

it('names a download after the collection and the element', async () => {
  const id = await store('txt', 'a');
  const element_identifiers = [{ name: 'liver', src: 'hda', id }];
  const list = { history_id: history, name: 'samples', collection_type: 'list', element_identifiers };
  const { id: collection, hid } = (await ana.post('/api/dataset_collections', list)).body;
  const query = `display?to_ext=txt&hdca_id=${collection}&element_identifier=liver`;
  const { headers } = await openInBrowser(`/api/datasets/${id}/${query}`);
  expect(headers['content-disposition']).toContain(`filename="Galaxy${hid}-[samples__liver].txt"`);
  expect((await ana.get(`/api/datasets/${id}/${query}`)).headers['content-disposition']).toBe(
    headers['content-disposition'],
  );

  const bob = await api.user('bob');
  const own = (await bob.paste((await bob.post('/api/histories', {})).body.id, 'b')).body.outputs[0].id;
  const foreign = await openInBrowser(`/api/datasets/${own}/${query}`, bob);
  expect([foreign.status, String(foreign.headers['content-disposition']).includes('samples')]).toEqual([200, false]);
});

it('names the fixed columns of a format in its peek', () => {
  const peek = (extension: string) => renderDatasetPeek('', { extension, metadata: { columns: 10 } });
  expect(peek('gtf')).toMatch(/<th>1\.Seqname<\/th>.*<th>9\.Attributes<\/th><th>10<\/th>/);
  expect(peek('vcf_bgzip')).toContain('<th>2.Pos</th>');
  expect(peek('tabular')).toContain('<th>1</th>');
});

it('gives a page that embeds a BAM file its SAM text', async () => {
  const url = `/api/datasets/${await store('bam', read('one-read.bam'))}/get_content_as_text`;
  const cookies = { galaxysession: api.core.accounts.sessions.issue(ana.account).token };
  const response = await api.server.app.inject({ url, cookies, headers: { 'sec-fetch-site': 'same-origin' } });
  expect(response.json()).toMatchObject({
    item_data: expect.stringContaining('r1\t0\tc\t1\t60\t4M'),
    truncated: false,
  });
});
