/** Tests the URIs that name an institution, and where the URIs of earlier releases hold. */
import { expect, it } from 'vitest';
import { parseFileSourceUri } from '../../../../../node/data/file-sources/file-sources.js';
import { qualifyUri, resolveUriSource, toBareUri } from '../../../../../node/data/file-sources/institution-uris.js';
import { SourcePlaces } from '../../../../../node/data/file-sources/source-places.js';
import type { AccountView, DatasetRecord } from '../../../../../protocol/account/records.js';

const SOURCES = [undefined, 'gxftp://', 'gximport://', 'gxuserimport://'].map((uriRoot) => ({
  id: 'runs',
  label: 'Runs',
  doc: '',
  folder: '/srv',
  uriRoot,
}));

it.each([
  ['gxfiles://runs', 'gxfiles://runs~uni-lyon-6d36562e', ''],
  ['gxfiles://runs/a~b/c d', 'gxfiles://runs~uni-lyon-6d36562e/a~b/c d', 'a~b/c d'],
  ['gxftp://', 'gxfiles://~gxftp~uni-lyon-6d36562e', ''],
  ['gximport://a~b', 'gxfiles://~gximport~uni-lyon-6d36562e/a~b', 'a~b'],
  ['gxuserimport://a/b', 'gxfiles://~gxuserimport~uni-lyon-6d36562e/a/b', 'a/b'],
])('qualifies %s as %s, which resolves only at that institution', (bare, qualified, path) => {
  expect([qualifyUri(bare, 'Uni Lyon'), qualifyUri(qualified, 'Delft')]).toEqual([qualified, qualified]);
  expect(toBareUri(qualified)).toBe(bare);
  const locateAt = (institution: string | undefined) => {
    const source = resolveUriSource(SOURCES, qualified, { institution, barePlace: 'here' });
    return parseFileSourceUri(source ? [source] : [], qualified).path;
  };
  expect(locateAt('Uni Lyon')).toBe(path);
  for (const other of ['Uni-Lyon', undefined]) expect(() => locateAt(other)).toThrow('another institution');
  // Version 0.4.0 parses it against the node's sources directly.
  expect(() => parseFileSourceUri(SOURCES, qualified)).toThrow('has no file source');
  // Galaxy's client passes the chosen folder through the browser's URL parser.
  expect(decodeURI(new URL(encodeURI(qualified)).href)).toBe(qualified);
});

it("leaves the URI of a user's own source unchanged", () => {
  expect(qualifyUri('gxuserfiles://1/a', 'Uni Lyon')).toBe('gxuserfiles://1/a');
});

const createPlaces = (institutions: Record<string, string>) =>
  new SourcePlaces({
    self: 'home',
    isOwnUser: () => true,
    findNode: (shortHash) => shortHash,
    affiliations: {
      nodeOf: () => 'home',
      creatorOf: () => 'creator',
      institutionOfNode: (peer) => institutions[peer ?? ''],
      learn: async () => {},
    },
  });

it('names the institution of an export that a guest made under 0.4.0', () => {
  const places = createPlaces({ home: 'Delft', host: 'Uni Lyon' });
  const show = (origin: string) => places.toExportUri('ada', { uri: 'gxfiles://runs/h.tar', origin });
  expect([show('home'), show('host')]).toEqual(['gxfiles://runs/h.tar', 'gxfiles://runs~uni-lyon-6d36562e/h.tar']);
});

it("records in a member's archive where a dataset's URI holds, and nothing in a standalone node's", () => {
  const find = (places: SourcePlaces, { sourceNode, copiedFrom }: Record<string, string>) => {
    const record = {
      id: 'a',
      copiedFrom,
      content: { origin: { uri: 'gxfiles://runs/a', sourceNode } },
    } as DatasetRecord;
    const view = { get: (_kind: string, id: string) => (id === 'a' ? record : undefined) } as AccountView;
    return places.findSourceNode(view, record);
  };
  const member = createPlaces({ home: 'Delft' });
  expect(find(member, {})).toBe('home');
  expect(find(member, { copiedFrom: 'b' })).toBe('creator');
  expect(find(member, { copiedFrom: 'b', sourceNode: 'host' })).toBe('host');
  expect(find(createPlaces({}), {})).toBeUndefined();
});
