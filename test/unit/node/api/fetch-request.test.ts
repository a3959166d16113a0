import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { planFetchTargets as plan } from '../../../../node/api/uploads/fetch-request.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { planForm } from '../../../fixtures/node/api/upload-plans.js';

const hdas = { destination: { type: 'hdas' } };
const planItems = (body: unknown) => plan(body).items;

it('numbers files across all targets, as the form does', () => {
  const items = planItems({
    targets: JSON.stringify([
      { ...hdas, elements: [{ src: 'files', name: 'a' }, { src: 'pasted', paste_content: 'x' }, { src: 'files' }] },
      { ...hdas, items: [{ src: 'files', ext: 'bed', dbkey: 'hg19' }] },
    ]),
  });
  expect(
    items.map(({ source }) => ('index' in source ? source.index : 'text' in source ? source.text : source.url)),
  ).toEqual([0, 'x', 1, 2]);
  expect(items.map(({ name }) => name)).toEqual(['a', 'Pasted Entry', '', '']);
  expect(items[3]).toMatchObject({ extension: 'bed', genomeBuild: 'hg19' });
});

it('element options override target options, which override request options', () => {
  const pasted = { src: 'pasted', paste_content: 'x' };
  const [one, two, three] = planItems({
    auto_decompress: true,
    targets: [
      { ...hdas, auto_decompress: false, elements: [{ ...pasted, auto_decompress: 'true' }, pasted] },
      { ...hdas, elements: [pasted] },
    ],
  });
  expect([one, two, three].map((item) => item?.autoDecompress)).toEqual([true, false, true]);
});

it('the flat inputs of upload1 can describe several items, each with its own datatype', () => {
  const items = planForm(
    {
      file_type: 'txt',
      dbkey: 'hg19',
      'files_0|url_paste': 'a\n',
      'files_0|to_posix_lines': false,
      'files_2|NAME': 'third',
      'files_2|file_type': 'bed',
      'files_1|url_paste': 'b\n',
      'files_1|space_to_tab': 'Yes',
    },
    [2],
  );
  expect(items).toMatchObject([
    { name: 'Pasted Entry', extension: 'txt', genomeBuild: 'hg19', toPosixLines: false, spaceToTab: false },
    { source: { kind: 'text', text: 'b\n' }, toPosixLines: true, spaceToTab: true },
    { name: 'third', extension: 'bed', source: { kind: 'upload', index: 2 } },
  ]);
  expect(planForm({ 'files_0|ftp_files': 'a/x' })).toMatchObject([
    { name: 'x', source: { kind: 'url', url: 'gxftp://a/x' } },
  ]);
  expect(() => planForm({})).toThrow('neither a file nor pasted text');
});

it('a null to_posix_lines preserves line endings, and upload1 decompresses files by default', () => {
  const one = (inputs: object) => planForm({ file_type: 'txt', ...inputs }, [0])[0];
  expect(one({})).toMatchObject({ toPosixLines: true, autoDecompress: true });
  expect(one({ 'files_0|to_posix_lines': null, 'files_0|auto_decompress': 'No' })).toMatchObject({
    toPosixLines: false,
    autoDecompress: false,
  });
  const element = { src: 'files', to_posix_lines: null, info: 'from plate 7' };
  const fetched = planItems({
    to_posix_lines: true,
    targets: [{ ...hdas, elements: [element, { src: 'files' }] }],
  });
  expect(fetched).toMatchObject([{ toPosixLines: false, info: 'from plate 7' }, { toPosixLines: true }]);
});

it('attaches extra files to their dataset, with nested elements as folders', () => {
  const text = (name: string) => ({ src: 'pasted', paste_content: name, name });
  const element = {
    src: 'files',
    extra_files: { elements: [text('Log'), { name: 'images', elements: [{ src: 'files', name: 'a.png' }] }] },
  };
  const [main, next] = planItems({ targets: [{ ...hdas, elements: [element, { src: 'files' }] }] });
  expect(main?.extra).toEqual([
    { path: 'Log', source: { kind: 'text', text: 'Log' } },
    { path: 'images/a.png', source: { kind: 'upload', index: 1 } },
  ]);
  expect(next).toMatchObject({ source: { index: 2 } });
  for (const name of ['../a', '/etc/passwd', 'a//b', '']) {
    const extra_files = { elements: [text(name)] };
    expect(() => planItems({ targets: [{ ...hdas, elements: [{ ...element, extra_files }] }] }), name).toThrow(
      'relative',
    );
  }
});

it('recognises URLs where Galaxy does: in a url source, and line by line in the upload1 form', () => {
  const form = (text: string) => planForm({ 'files_0|url_paste': text }).map(({ source }) => source);
  expect(form('\n HTTPS://a.example/b\r\nno url\nhttp://c.example/d')).toEqual([
    { kind: 'url', url: 'https://a.example/b' },
    { kind: 'url', url: 'http://c.example/d' },
  ]);
  expect(planForm({ 'files_0|url_paste': 'https://me:secret@a.example/b?c' })).toMatchObject([
    { name: 'https://a.example/b', source: { url: 'https://me:secret@a.example/b?c' } },
  ]);
  for (const text of ['see http://a/b', 'a\nhttp://a/b', 'http:', '>seq1\nACGT']) {
    expect(form(text)).toEqual([{ kind: 'text', text }]);
  }
  const fetched = (element: object) => planItems({ targets: [{ ...hdas, elements: [element] }] })[0];
  expect(fetched({ src: 'pasted', paste_content: 'http://a/b' })?.source).toEqual({ kind: 'text', text: 'http://a/b' });
  expect(fetched({ src: 'url', url: 'base64://aGVsbG8=' })).toMatchObject({
    name: 'Pasted Entry',
    source: { text: Buffer.from('hello') },
  });
  const headers = { Authorization: 'Bearer x', Host: 'other.example' };
  expect(fetched({ src: 'url', url: 'https://a.example/x/my%20reads.fq?download=1', headers })).toMatchObject({
    name: 'my reads.fq',
    source: { headers: { Authorization: 'Bearer x' } },
  });
  for (const url of ['s3://bucket/x', 'ssh://a/b', 'file:///etc/passwd', 'http://', '', '//a/b']) {
    expect(() => fetched({ src: 'url', url }), url).toThrow('cannot be fetched');
  }
});

it('preserves the nesting of elements for a collection, and flattens them for a history', () => {
  const pasted = { src: 'pasted', paste_content: 'x' };
  const elements = [
    { name: 'one', to_posix_lines: true, elements: [{ ...pasted, name: 'forward' }, { src: 'files' }] },
    { ...pasted, name: 2, tags: ['name:x'], MD5: 'AB12' },
  ];
  const hdca = { destination: { type: 'hdca' }, collection_type: 'list:paired', name: 'pairs', tags: ['group:a'] };
  const { items, collections } = plan({ allow_failed_collections: true, targets: [{ ...hdca, elements }] });
  const place = { collection: 'collection0', isNamed: true, mayFail: true };
  expect(collections).toEqual([
    { name: 'collection0', label: 'pairs', collectionType: 'list:paired', tags: ['group:a'] },
  ]);
  expect(items).toMatchObject([
    { name: 'forward', toPosixLines: true, place: { ...place, around: ['one'] } },
    { name: '', source: { index: 0 }, place: { ...place, around: ['one'] } },
    { name: '2', toPosixLines: false, place: { ...place, around: [] }, hashes: [{ algorithm: 'md5', value: 'AB12' }] },
  ]);
  expect(planItems({ targets: [{ ...hdas, elements }] }).map((item) => item.place)).toEqual(Array(3).fill(undefined));
});

it('expands a target’s archive at the top level, and an element’s archive under the element’s name', () => {
  const zip = { src: 'url', url: 'https://a.example/x.zip' };
  const hdca = { destination: { type: 'hdca' }, collection_type: 'list' };
  const { items } = plan({
    targets: [
      { ...hdca, ...zip, items_from: 'archive' },
      { ...hdca, elements: [{ ...zip, name: 'x', elements_from: 'bagit_archive' }] },
      { ...hdas, ...zip, elements_from: 'archive', fuzzy_root: false },
    ],
  });
  expect(items).toMatchObject([
    { archive: { kind: 'archive', dropsRoot: true }, place: { collection: 'collection0', isNamed: false } },
    { archive: { kind: 'bag' }, place: { collection: 'collection1', isNamed: true } },
    { archive: { kind: 'archive', dropsRoot: false }, place: { around: [], isNamed: false } },
  ]);
  for (const rejected of [
    { ...hdca, collection_type: undefined, elements: [] },
    { ...hdca, collection_type: 'tree', elements: [] },
    { ...hdca, ...zip, elements_from: 'directory' },
    { ...hdca },
    { destination: { type: 'library' }, elements: [] },
  ]) {
    expect(() => plan({ targets: [rejected] })).toThrow();
  }
});

it('a composite dataset is an HTML page plus extra files with the names that tools expect', () => {
  const part = (name: string | null) => ({ src: 'pasted', paste_content: 'x', name });
  const composite = (ext: string, parts: object[], more: object = {}) =>
    planItems({
      targets: [{ ...hdas, items: [{ src: 'composite', ext, composite: { items: parts }, ...more }] }],
    })[0];
  const bed = composite('pbed', [part('my.fam'), part(null), part('my.bim')], { metadata: { base_name: 'study' } });
  expect(bed).toMatchObject({ name: 'study', isPage: true, extension: 'pbed' });
  expect(bed?.extra?.map(({ path }) => path)).toEqual(['study.fam', 'study.bed', 'study.bim']);
  expect(composite('velvet', [part(null), part(null)])?.extra?.map(({ path }) => path)).toEqual([
    'Sequences',
    'Roadmaps',
  ]);
  expect(composite('velvet', [part(null), part(null)], { name: '<b>' })?.source).toMatchObject({
    text: expect.stringContaining('<title>&lt;b&gt;</title>'),
  });
  expect(() => composite('velvet', [part(null)])).toThrow('"Roadmaps" is missing');
  expect(() =>
    composite(
      'imzml',
      [1, 2, 3].map(() => part(null)),
    ),
  ).toThrow('3 were given');
  expect(() => composite('txt', [part(null)])).toThrow('not a composite datatype');
  expect(() => composite('lped', [part(null), part(null)], { metadata: { base_name: '../x' } })).toThrow(
    'name of a file',
  );
});

it('arbitrary JSON is either accepted or rejected with a domain error', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.jsonValue(), (targets, inputs) => {
      for (const attempt of [() => planItems({ targets }), () => planItems(targets), () => planForm(inputs)]) {
        try {
          expect(attempt().length).toBeGreaterThan(0);
        } catch (error) {
          expect(isDomainError(error)).toBe(true);
        }
      }
    }),
  );
});

it('matches the parts of a composite upload1 request by their names, whatever their order', () => {
  const names = ['a.bed', 'a.bim', 'a.fam'];
  const fields = Object.fromEntries(names.map((name, at) => [`files_${at}|NAME`, name]));
  const [item] = planForm({ file_type: 'pbed', 'files_metadata|base_name': 'a', ...fields }, [0, 1, 2]);
  expect(item?.extra).toMatchObject(names.map((path, index) => ({ path, source: { index } })));
});
