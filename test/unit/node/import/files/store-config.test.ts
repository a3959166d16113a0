/** Galaxy's object store configurations, and the names of its files. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { getFileKey, getKeyFolder } from '../../../../../node/import/files/layout.js';
import {
  listConcreteStores,
  readObjectStoreConfig,
  selectStores,
} from '../../../../../node/import/files/store-config.js';
import { RowNumberSet } from '../../../../../node/import/files/totals.js';
import { readGalaxyServerSettings } from '../../../../../node/import/source/server-settings.js';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'galaxy-stores-'));
  mkdirSync(join(root, 'config'));
});
afterEach(() => rmSync(root, { recursive: true }));

async function read(settings: object, files: Record<string, string> = {}, environment = {}) {
  for (const [name, text] of Object.entries({ ...files, 'galaxy.yml': JSON.stringify({ galaxy: settings }) }))
    writeFileSync(join(root, 'config', name), text);
  const paths = [['/old', '/new']] as const;
  return readObjectStoreConfig(
    await readGalaxyServerSettings(join(root, 'config/galaxy.yml'), { root, paths }),
    environment,
  );
}

describe('the layout', () => {
  it.each([
    [1, '000'],
    [999, '000'],
    [1000, '001'],
    [90_000, '090'],
    [123_456, '000/123'],
    [1_234_567, '001/234'],
    [777_777_777, '000/777/777'],
  ])('puts row %i into %s', (id, folder) => {
    expect(getKeyFolder(getFileKey({ id, uuid: null }, 'uuid'))).toBe(folder);
  });

  it('writes a UUID with dashes, below its first three digits', () => {
    const key = getFileKey({ id: 1, uuid: '135ee48a4f51470cae2fce8bd78799e6' }, 'uuid');
    expect([key, getKeyFolder(key)]).toEqual(['135ee48a-4f51-470c-ae2f-ce8bd78799e6', '1/3/5']);
  });
});

describe('the configuration', () => {
  it('takes the key from the original name of file_path, unless it is set', async () => {
    expect((await read({ file_path: '/old/objects' })).root).toMatchObject({ folder: '/new/objects', storeBy: 'uuid' });
    expect((await read({ file_path: '/data' })).root).toMatchObject({ folder: '/data', storeBy: 'id' });
    expect((await read({ file_path: '/data', object_store_store_by: 'uuid' })).root).toMatchObject({ storeBy: 'uuid' });
  });

  it('reads nested XML, which overrides the inline form', async () => {
    const xml = `<object_store type="hierarchical"><backends>
      <object_store type="disk" id="last" order="10" store_by="uuid"><files_dir path="database/old"/></object_store>
      <object_store type="distributed" order="2"><backends search_for_missing="false">
        <backend id="a"><files_dir path="/old/a"/></backend>
        <backend id="b" type="swift" store_by="uuid"><auth access_key="k" secret_key="s"/><bucket name="data"/>
          <connection host="s3.example.org" is_secure="False" conn_path="/s3/"/></backend>
        <backend id="c" type="irods"/>
      </backends></object_store>
    </backends></object_store>`;
    const inline = { file_path: '/data', object_store_config: { type: 'disk' } };
    const { root: store } = await read(inline, { 'object_store_conf.xml': xml });
    expect(listConcreteStores(store)).toMatchObject([
      { name: 'a', folder: '/new/a', storeBy: 'id' },
      {
        storeBy: 'uuid',
        bucket: { bucket: 'http://s3.example.org:6000/s3/data', accessKey: { id: 'k', secret: 's' } },
      },
      { name: 'c', kind: 'unsupported', type: 'irods' },
      { name: 'last', folder: join(root, 'database/old'), storeBy: 'uuid' },
    ]);
    const select = (id?: string) => selectStores(store, id).map(({ name }) => name);
    expect([select('b'), select('unknown'), select()]).toEqual([['b', 'last'], ['last'], ['last']]);
  });

  it('reads YAML with merge keys, and every type of S3 store', async () => {
    const yaml = `type: distributed
backends:
  - &first {id: 1, type: aws_s3, bucket: {name: one}, auth: {}, connection: {host: ignored.example.org}}
  - {<<: *first, id: 2, type: boto3, connection: {endpoint_url: 'https://s3.example.org/', region: north}}
  - {<<: *first, id: 3, type: generic_s3, connection: {host: s3.example.org, port: 9000, is_secure: no}}
  - {<<: *first, id: 4, type: cloud, provider: aws, auth: {access_key: k, secret_key: s, region: eu-west-2}}
  - {<<: *first, id: 5, type: cloud, provider: google}`;
    const environment = { AWS_ACCESS_KEY_ID: 'own', AWS_SECRET_ACCESS_KEY: 'secret' };
    const config = await read({ object_store_config_file: 'stores.yml' }, { 'stores.yml': yaml }, environment);
    expect(selectStores(config.root, undefined)).toMatchObject([
      { bucket: { bucket: 'https://s3.us-east-1.amazonaws.com/one', accessKey: { id: 'own' } } },
      { bucket: { bucket: 'https://s3.example.org/one', region: 'north' } },
      { bucket: { bucket: 'http://s3.example.org:9000/one' } },
      { bucket: { bucket: 'https://s3.eu-west-2.amazonaws.com/one', accessKey: { id: 'k' } } },
      { kind: 'unsupported', type: 'cloud (google)' },
    ]);
    expect(selectStores(config.root, '3')).toHaveLength(1);
  });

  it('reads the separate file of early distributed stores', async () => {
    const settings = { object_store: 'distributed', distributed_object_store_config_file: 'config/d.xml' };
    const config = await read(settings, {
      'd.xml': '<backends><backend id="a"><files_dir path="/a"/></backend></backends>',
    });
    expect(selectStores(config.root, 'a')).toMatchObject([{ folder: '/a' }]);
  });

  it('warns of a missing file, and rejects a broken one without quoting it', async () => {
    const settings = { object_store_config_file: 'stores.yml' };
    expect((await read(settings)).warnings).toEqual([expect.stringContaining('stores.yml does not exist')]);
    const error = await read(settings, { 'stores.yml': 'auth: {secret_key: hidden: [' }).catch((one: Error) => one);
    expect(error).toMatchObject({ code: 'import-files/bad-config', message: expect.not.stringContaining('hidden') });
    await expect(read(settings, { 'stores.yml': 'type: boto3' })).rejects.toThrow('names no bucket');
  });
});

it('a set of row numbers knows each row', () => {
  const rows = [0, 1, 8, 32_767, 32_768, 2 ** 40];
  const set = new RowNumberSet();
  expect([rows.every((row) => set.add(row)), rows.some((row) => set.add(row))]).toEqual([true, false]);
});
