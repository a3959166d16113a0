/** Tests that an installation or removal interrupted at any write leaves either a complete bundle or none. */

import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { ToolAndDataBundleStore } from '../../../../../node/network/bundles/held.js';
import { ToolOrDataBundleInstaller } from '../../../../../node/network/bundles/installer.js';
import type { NodeToolboxAndDataTables } from '../../../../../node/network/bundles/local-tools.js';
import { publishBundle } from '../../../../../node/network/bundles/publisher.js';
import { listBundleSources, type PublishableToolOrDataSource } from '../../../../../node/network/bundles/sources.js';
import { addDataTableRow } from '../../../../../node/toolbox/data-tables/data-table-row.js';
import { createDataTables } from '../../../../../node/toolbox/data-tables/data-tables.js';
import { ReferenceDataDigests } from '../../../../../node/toolbox/data-tables/reference-data.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import { queryHeldBlobs } from '../../../../../protocol/blobs/held.js';
import { serveBlobs } from '../../../../../protocol/blobs/serve.js';
import { systemClock as clock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../../../protocol/runtime/logging/logger.js';
import { TransferFixture, type TransferNode } from '../../../../fixtures/protocol/blobs/transfer-fixture.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { OPEN_BLOB_ACCESS } from '../../../../support/open-guards.js';
import { scratchFolder } from '../../../../support/processes.js';
import { buildEchoToolWrapper } from '../../../../support/tool-shed.js';

const [TOOL, DATA] = ['tool:mapper@1', 'data:all_fasta/g1'];
const SIGNATURE = { institution: 'Uppsala', publisher: 'publisher', signed: { statement: '', credential: '' } };
const { signal } = new AbortController();
const datatypes = createDatatypes();
let scratch: ReturnType<typeof scratchFolder>;
let net: TransferFixture;
let here: TransferNode;
let publisher: Awaited<ReturnType<typeof start>>;

async function start(name: string, store = new MemoryStore(), minFreeBytes = 0) {
  const dataFolder = join(scratch.path, name);
  const [toolsFolder, tablesPlace] = [join(dataFolder, 'tools'), { folder: join(dataFolder, 'tool-data') }];
  const toolbox = await createToolbox({ datatypes, log }, { folders: [], installed: toolsFolder, bundled: false });
  const tables = createDataTables(tablesPlace);
  const references = new ReferenceDataDigests({ tables, store: new MemoryStore(), clock, log }, { peerId: name });
  const capabilities = { references, refresh: () => {} };
  const local: NodeToolboxAndDataTables = {
    datatypes,
    toolbox,
    tables,
    capabilities,
    toolsFolder,
    tablesPlace,
    toolFolders: () => [],
    createPrograms: async () => [],
  };
  const held = new ToolAndDataBundleStore({ store, log }, { dataFolder });
  const installer = new ToolOrDataBundleInstaller(
    { host: here.host, held, local, advertise: async () => {}, clock, log },
    { dataFolder, minFreeBytes },
  );
  await held.start();
  await installer.start();
  const usable = async () => (await listBundleSources(local)).map((source) => source.name);
  return { store, local, held, installer, usable };
}

async function requestFor(name: string, change = (source: PublishableToolOrDataSource) => source) {
  const source = (await listBundleSources(publisher.local)).find(
    (one) => one.name === name,
  ) as PublishableToolOrDataSource;
  const bundle = {
    ...(await publishBundle({ held: publisher.held, sign: () => SIGNATURE }, change(source), () => {}, signal)),
    ...SIGNATURE,
  };
  return {
    bundle,
    sources: [{ peer: 'publisher' }],
    allowCode: true,
    allowShadowing: false,
    programs: false,
    onProgress() {},
    signal,
  };
}

/**
 * Simulates a crash: suspends `work` forever at its nth commit, which is persisted only if `isSaved`, and then
 * resolves.
 */
function crash(store: MemoryStore, nth: number, isSaved: boolean, work: () => Promise<unknown>): Promise<void> {
  const commit = store.commit.bind(store);
  return new Promise((resolve, reject) => {
    const spy = vi.spyOn(store, 'commit').mockImplementation(async (ops) => {
      if (spy.mock.calls.length < nth) return commit(ops);
      if (isSaved) await commit(ops);
      spy.mockRestore();
      resolve();
      return new Promise(() => {});
    });
    work().then(() => reject(new Error('the work ended before the crash')), reject);
  });
}

beforeEach(async () => {
  scratch = scratchFolder('installer-');
  net = new TransferFixture();
  here = await net.node('here');
  const at = (path: string) => join(scratch.path, 'publisher', path);
  mkdirSync(at('tools/lab'), { recursive: true });
  for (const id of ['mapper', 'other']) writeFileSync(at(`tools/lab/${id}.xml`), buildEchoToolWrapper(id, '1'));
  writeFileSync(at('g1.fa'), '>g1\n');
  await addDataTableRow(at('tool-data'), 'all_fasta', { value: 'g1', path: at('g1.fa') });
  publisher = await start('publisher');
  const published = { blobs: publisher.held, mayServe: () => true };
  await serveBlobs(
    {
      host: net.network.host('publisher'),
      blobs: here.blobs,
      published,
      access: { ...OPEN_BLOB_ACCESS, ...here.access },
      clock,
      log,
    },
    { storeId: 'store' },
  );
});
afterEach(async () => {
  await net.remove();
  scratch.remove();
});

describe.each([TOOL, DATA])('%s', (name) => {
  it.each([
    ['install', 1, true, []],
    ['install', 2, false, [name]],
    ['remove', 1, true, []],
    ['remove', 2, false, []],
  ] as const)('is complete or absent after a crash of %s at commit %i', async (verb, nth, isSaved, expected) => {
    const request = await requestFor(name);
    const { store, installer } = await start('receiver');
    if (verb === 'remove') await installer.install(request);
    await crash(store, nth, isSaved, () =>
      verb === 'remove' ? installer.remove(request.bundle.id) : installer.install(request),
    );
    const after = await start('receiver', store);
    expect(await after.usable()).toEqual(expected);
    expect(after.held.all().map((one) => one.state === 'ready' && one.name)).toEqual(expected);
    await after.installer.install(request);
    expect(await after.usable()).toEqual([name]);
  });
});

it("installed data has the publisher's digest, even after the data folder has moved", async () => {
  const { store, installer } = await start('receiver');
  await installer.install(await requestFor(DATA));
  renameSync(join(scratch.path, 'receiver'), join(scratch.path, 'moved'));
  const moved = await start('moved', store);
  expect(readFileSync(moved.local.tables.table('all_fasta')?.rows[0]?.[3] ?? '', 'utf8')).toBe('>g1\n');
  const digestAt = ({ local }: typeof moved) =>
    local.capabilities.references.digestOf({ table: 'all_fasta', key: 'g1' });
  expect(await digestAt(moved)).toBe(await digestAt(publisher));
  expect(await moved.installer.install(await requestFor(DATA))).toMatchObject({ state: 'present' });
});

it('rejects a bundle with a tool that its manifest does not declare', async () => {
  const request = await requestFor(TOOL, (source) => ({
    ...source,
    async draft() {
      const draft = await source.draft();
      draft.files.set('other.xml', join(publisher.local.toolsFolder, 'lab/other.xml'));
      return draft;
    },
  }));
  const receiver = await start('receiver');
  await expect(receiver.installer.install(request)).rejects.toMatchObject({ code: 'bundle/invalid' });
  expect(await (await start('receiver')).usable()).toEqual([]);
});

it('leaves storage.minFreeBytes free', async () => {
  const { installer } = await start('receiver', new MemoryStore(), Number.MAX_SAFE_INTEGER);
  await expect(installer.install(await requestFor(DATA))).rejects.toMatchObject({ code: 'bundle/no-space' });
});

it("a published file does not count as a copy of a user's identical file", async () => {
  const ids = (await requestFor(DATA)).bundle.files.map(({ blob }) => blob);
  const { held } = await queryHeldBlobs({ host: here.host, clock }, { peer: 'publisher', ids }, signal);
  expect([...held]).toEqual([]);
});
