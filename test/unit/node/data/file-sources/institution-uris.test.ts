/** Tests the URIs that name an institution, and where the URIs of earlier releases hold. */
import { expect, it } from 'vitest';
import { withDeferredSource } from '../../../../../node/data/datasets/copies.js';
import { ExportTransfers, type ExportTransfersDeps } from '../../../../../node/data/exports/transfers.js';
import { FileSourceCatalog } from '../../../../../node/data/file-sources/catalog.js';
import { parseFileSourceUri } from '../../../../../node/data/file-sources/file-sources.js';
import { qualifyUri, resolveUriSource, toBareUri } from '../../../../../node/data/file-sources/institution-uris.js';
import { SourcePlaces } from '../../../../../node/data/file-sources/source-places.js';
import type { AccountView, DatasetRecord } from '../../../../../protocol/account/records.js';
import { describeError } from '../../../../../protocol/runtime/errors.js';
import { getInstitutionRoleGroupQuotaLogId } from '../../../../../protocol/trust/institution.js';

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
    name: 'Alone',
    listMembers: () => Object.entries(institutions).map(([peerId, name]) => ({ peerId, name })),
    isOwnUser: (account) => account !== 'guest',
    findNode: (shortHash) => shortHash,
    affiliations: {
      nodeOf: (account) => ({ ada: 'home', moved: 'sibling', guest: 'host' })[account],
      creatorOf: (id) => ({ b: 'creator', c: 'home' })[id],
      institutionOfNode: (peer) => institutions[peer ?? ''],
      learn: async () => {},
    },
  });

it('names the institution of an export that a guest made under 0.4.0', () => {
  const places = createPlaces({ home: 'Delft', host: 'Uni Lyon' });
  const show = (origin: string) => places.toExportUri('ada', { uri: 'gxfiles://runs/h.tar', origin });
  expect([show('home'), show('host')]).toEqual(['gxfiles://runs/h.tar', 'gxfiles://runs~uni-lyon-6d36562e/h.tar']);
});

const member = createPlaces({ home: 'Delft', sibling: 'Delft', host: 'Uni Lyon', creator: 'Oslo' });

function createDeferred({ account = 'ada', sourceNode, copiedFrom }: Record<string, string>) {
  const content = { origin: { uri: 'gxfiles://runs/a' }, deferred: { sourceNode } };
  const record = { id: 'a', copiedFrom, content } as DatasetRecord;
  const view = { account, get: (_kind: string, id: string) => (id === 'a' ? record : undefined) } as AccountView;
  return [view, record] as const;
}

const createCatalog = (places: SourcePlaces) =>
  new FileSourceCatalog(
    { standingOf: async () => 'known', membershipsOf: () => ({ roles: [], groups: [], isAdmin: false }), places },
    { sources: SOURCES.slice(0, 1) },
  );

it("records in a member's archive where a dataset's URI holds, and nothing in a standalone node's", () => {
  expect(member.findSourceInstitution(...createDeferred({}))).toBe('Delft');
  expect(member.findSourceInstitution(...createDeferred({ copiedFrom: 'b' }))).toBe('Oslo');
  expect(member.findSourceInstitution(...createDeferred({ copiedFrom: 'b', sourceNode: 'host' }))).toBe('Uni Lyon');
  expect(createPlaces({}).findSourceInstitution(...createDeferred({}))).toBeUndefined();
});

it("compares an import with the user's institution, or with a standalone node's name", async () => {
  expect(await member.findImporterInstitution('guest')).toBe('Uni Lyon');
  expect(await createPlaces({}).findImporterInstitution('ada')).toBe('Alone');
});

it.each([
  [{ account: 'ada' }, 'here', 'Delft'],
  [{ account: 'guest' }, 'elsewhere', 'Uni Lyon'],
  [{ account: getInstitutionRoleGroupQuotaLogId('Delft') }, 'here', 'Delft'],
  [{ account: 'untraceable' }, 'elsewhere', '(unknown)'],
  [{ account: 'guest', copiedFrom: 'from before joining' }, 'elsewhere', 'Uni Lyon'],
  [{ account: 'guest', copiedFrom: 'c' }, 'here', 'Delft'],
  [{ account: 'ada', copiedFrom: 'b' }, 'elsewhere', 'Oslo'],
])('keeps the place of the deferred dataset %j through two copies', async (given, place, institution) => {
  const [[view, record], [next]] = [createDeferred(given), createDeferred({ account: 'moved' })];
  const first = withDeferredSource(view, 'a', record.content, { changesOwner: true });
  const content = withDeferredSource(next, 'a', first, { changesOwner: true });
  const owner = content?.deferred?.sourceOwner;
  expect(owner && (await member.findOwnerPlace(owner, 'reader'))).toBe(place);
  expect(member.findSourceInstitution(next, { ...record, content } as DatasetRecord)).toBe(institution);
});

it('takes a scheme for unserved only if no other node can be meant', async () => {
  expect(await createCatalog(member).listUnservedSchemes('moved')).toEqual([]);
  expect(await createCatalog(member).listUnservedSchemes('ada')).toContain('gxftp://');
  expect(await createCatalog(createPlaces({ home: 'Delft' })).listUnservedSchemes('moved')).toContain('gxftp://');
});

it.each([
  ['gxfiles://runs/h.tar', true, /account has moved.*use gxfiles:\/\/runs~delft-/],
  ['gxfiles://runs/h.tar', false, /account has moved.*Export again/],
  ['gxfiles://absent/h.tar', true, /account has moved.*Try again/],
])("fails a guest's pending export to %s with a remedy (at its origin: %s)", async (uri, isAtOrigin, message) => {
  const deps = { catalog: createCatalog(member), log: { view: async () => {} }, isOwnInstitution: () => isAtOrigin };
  const transfer = { id: '1', account: 'guest', uri, origin: 'home', listFiles: async () => [], onStatus: () => {} };
  const transfers = new ExportTransfers(deps as unknown as ExportTransfersDeps);
  expect(await transfers.run(transfer, new AbortController().signal).catch(describeError)).toMatch(message);
});
