/** Tests the metadata of HDF5 files. The expected values are those of Galaxy's datatype classes for the same files. */
import {
  copyFileSync,
  createReadStream,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import type * as Metadata from '../../../../../node/formats/datatypes/metadata/metadata.js';
import type * as MetadataFiles from '../../../../../node/formats/datatypes/metadata/metadata-files.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { packageRoot } from '../../../../../protocol/runtime/package.js';
import { compileEntry } from '../../../../fixtures/compile.js';

const folder = mkdtempSync(join(tmpdir(), 'galaxy-hdf5-'));
afterAll(() => rmSync(folder, { recursive: true }));

const sample = (name: string) => join(packageRoot(), 'test/data/hdf5', name);

/** Imports a module as a bundle, beside which it finds the script of its thread. */
function importBundled(name: string) {
  compileEntry('node/formats/datatypes/metadata/hdf5-main.ts');
  return import(compileEntry(`node/formats/datatypes/metadata/${name}.ts`));
}

async function metadataOf(file: string) {
  const { detectBinaryMetadata }: typeof Metadata = await importBundled('metadata');
  return detectBinaryMetadata(file, file.split('.').slice(-1));
}

it.each<[name: string, fields: object]>([
  [
    'groups.h5ad',
    {
      shape: [3, 2],
      layers_names: ['X', 'obs', 'obsm', 'uns', 'var'],
      obs_names: ['c1', 'Müller', 'c3'],
      obs_layers: ['batch', 'cell'],
      obs_size: 3,
      var_size: 2,
      obsm_layers: ['X_pca'],
      uns_layers: ['pca', 'leiden'],
    },
  ],
  [
    'records.h5ad',
    { shape: [2, 3], obs_names: ['c1', 'Größe'], obs_layers: ['n_genes', 'index'], raw_var_size: 4, varm_count: 1 },
  ],
  [
    'cells.loom',
    {
      title: 'Cells',
      loom_spec_version: '2.0.1',
      shape: [2, 3],
      layers_names: ['spliced'],
      col_attrs_names: ['Age', 'CellID'],
      row_graphs_count: 0,
    },
  ],
  ['otus.biom2', { id: 'soil', format: '2.1', type: 'OTU table', generated_by: 'h5py', nnz: 4, shape: [5, 6] }],
])('reads %s', async (name, fields) => {
  expect(await metadataOf(sample(name))).toMatchObject(fields);
});

it('reads no file that an external link or external storage names', async () => {
  const metadata = await metadataOf(sample('external.h5ad'));
  expect(metadata).toMatchObject({ layers_names: ['obs', 'uns'], uns_layers: [], obs_size: 1 });
  expect(metadata.obs_names).toBeUndefined();
});

it('reads neither the whole of a large file, nor names that exceed the memory limit', async () => {
  const file = join(folder, 'sparse.h5ad');
  copyFileSync(sample('huge.h5ad'), file);
  truncateSync(file, 5 * 1024 ** 3);
  const metadata = await metadataOf(file);
  expect(metadata).toMatchObject({ shape: [3_000_000_000, 40_000], obs_size: 4000 });
  expect(metadata.obs_names).toBeUndefined();
});

it('finds no fields in a damaged file', async () => {
  const file = join(folder, 'damaged.h5ad');
  writeFileSync(file, readFileSync(sample('groups.h5ad')).fill(0xff, 400));
  expect(await metadataOf(file)).toEqual({});
});

it('lists the parameters of a Galaxy-ML model', async () => {
  const { findMetadataFile }: typeof MetadataFiles = await importBundled('metadata-files');
  const path = sample('model.h5mlm');
  const table = await findMetadataFile('h5mlm', () => ({}))?.build({
    path,
    clock: systemClock,
    read: () => createReadStream(path),
  });
  expect(table?.toString()).toBe('\tParameter\tValue\n@\talpha\talpha: 1.0\n*\tsteps\tsteps: []\n');
});
