/** Tests the "Edit Dataset Attributes" page with the node's real datatypes. */
import { gzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { type ApiResponseBody, closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const TABLE = '#chrom\tstart\tend\tgene\nchr1\t100\t200\ta\nchr2\t300\t400\tb\n';
const UNKNOWN_ID = '00000000000000ff';

async function withDataset(text = TABLE) {
  const api = await openTestApi({}, createDatatypes());
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'data' })).body.id as string;
  const id = (await ana.paste(history, text)).body.outputs[0].id as string;
  const forms = async () => (await ana.get(`/dataset/get_edit?dataset_id=${id}`)).body;
  const field = async (name: string) =>
    (await forms()).attribute_inputs.find((one: { name: string }) => one.name === name) as ApiResponseBody;
  const set = async (operation: string, form: object = {}) =>
    ana.put('/dataset/set_edit', { dataset_id: id, operation, ...form });
  const shown = async () => (await ana.get(`/api/datasets/${id}`)).body;
  return { ...api, ana, history, id, forms, field, set, shown };
}

describe('the edit forms', () => {
  it('have the fields that the client expects, and state that conversion is unavailable', async () => {
    const { forms, id } = await withDataset();
    const page = await forms();
    expect(page).toMatchObject({
      display_name: 'Pasted Entry',
      dataset_id: id,
      metadata_disable: false,
      datatype_disable: false,
      conversion_disable: true,
      permission_disable: false,
    });
    expect(page.attribute_inputs).toMatchObject([
      { type: 'text', name: 'name', value: 'Pasted Entry' },
      { type: 'text', name: 'info', area: true, value: '' },
      { type: 'text', name: 'annotation', area: true, value: '' },
      { type: 'select', name: 'dbkey', value: '?' },
    ]);
    const { options, value } = page.datatype_inputs[0];
    expect(value).toBe('txt');
    expect(options).toContainEqual(['tabular', 'tabular']);
    expect(page.conversion_inputs[0].label).toContain('cannot convert a dataset to another datatype');
    expect(page.permission_inputs).toMatchObject([
      { name: 'DATASET_MANAGE_PERMISSIONS' },
      { name: 'DATASET_ACCESS', value: [] },
    ]);
  });

  it('reject datatype changes for a dataset without content, and all changes for a purged dataset', async () => {
    const { ana, history, jobs, id } = await withDataset();
    jobs.endsUploads = false;
    const running = (await ana.paste(history, 'x')).body.outputs[0].id;
    expect((await ana.get(`/dataset/get_edit?dataset_id=${running}`)).body).toMatchObject({
      metadata_disable: true,
      status: 'warning',
    });
    for (const operation of ['datatype', 'datatype_detect', 'autodetect']) {
      const rejected = await ana.put('/dataset/set_edit', { dataset_id: running, operation, datatype: 'tabular' });
      expect(rejected.body).toEqual({ message: expect.stringContaining('has no content yet'), status: 'danger' });
    }
    await ana.delete(`/api/datasets/${id}`, { purge: true });
    expect((await ana.get(`/dataset/get_edit?dataset_id=${id}`)).status).toBe(409);
    const rejected = await ana.put('/dataset/set_edit', { dataset_id: id, operation: 'attributes', name: 'x' });
    expect(rejected.body).toEqual({ message: expect.stringContaining('was purged'), status: 'danger' });
  });

  it('reject other users, invalid ids and unknown operations', async () => {
    const { id, user, anonymous, ana } = await withDataset();
    const bob = await user('bob');
    expect((await bob.get(`/dataset/get_edit?dataset_id=${id}`)).status).toBe(404);
    const body = { dataset_id: id, operation: 'attributes', name: 'taken' };
    expect((await bob.put('/dataset/set_edit', body)).status).toBe(404);
    expect((await anonymous.put('/dataset/set_edit', body)).status).toBe(403);
    expect((await ana.get(`/dataset/get_edit?dataset_id=${UNKNOWN_ID}`)).status).toBe(404);
    expect((await ana.get('/dataset/get_edit?dataset_id=x')).body.err_code).toBe(400009);
    expect((await ana.get('/dataset/get_edit')).body).toEqual({
      err_msg: 'dataset_id is missing.',
      err_code: 400007,
      validation_errors: ['{"type":"missing","loc":["dataset_id"],"msg":"dataset_id is missing."}'],
    });
    const unknownOperation = await ana.put('/dataset/set_edit', { ...body, operation: 'shred' });
    expect([unknownOperation.status, unknownOperation.body.err_msg]).toEqual([
      400,
      expect.stringMatching(/^operation must be one of /),
    ]);
  });
});

describe('saving attributes', () => {
  it('updates name, info, annotation and genome build in both the form and the API', async () => {
    const { set, shown, forms } = await withDataset();
    const form = { name: ' Genes ', info: 'from a friend', annotation: 'check these', dbkey: 'hg38' };
    expect(await set('attributes', form)).toMatchObject({
      status: 200,
      body: { message: 'Attributes updated.', status: 'success' },
    });
    expect(await shown()).toMatchObject({
      name: 'Genes',
      misc_info: 'from a friend',
      annotation: 'check these',
      genome_build: 'hg38',
      metadata_dbkey: 'hg38',
    });
    expect((await forms()).attribute_inputs.map(({ value }: { value: unknown }) => value)).toEqual([
      'Genes',
      'from a friend',
      'check these',
      'hg38',
    ]);
    await set('attributes', { ...form, info: '', annotation: '', dbkey: ['?'] });
    expect(await shown()).toMatchObject({ misc_info: '', annotation: null, genome_build: '?' });
  });

  it('writes nothing when nothing was changed', async () => {
    const { set, forms, ana, core } = await withDataset();
    const same = Object.fromEntries(
      (await forms()).attribute_inputs.map(({ name, value }: { name: string; value: unknown }) => [name, value]),
    );
    const before = await core.log.vector(ana.account);
    expect((await set('attributes', same)).body.status).toBe('info');
    expect(await core.log.vector(ana.account)).toEqual(before);
  });

  it('rejects invalid values with a message for the page and changes nothing', async () => {
    const { set, shown } = await withDataset();
    const rejected = async (form: object) => {
      const { status, body } = await set('attributes', { name: 'new', ...form });
      expect([status, body.status]).toEqual([200, 'danger']);
      return body.message;
    };
    expect(await rejected({ name: '  ' })).toBe('name must not be empty.');
    expect(await rejected({ name: 7 })).toBe('name must be text, got a number.');
    expect(await rejected({ info: 'x'.repeat(5000) })).toBe('info must have at most 4096 characters, got 5000.');
    expect(await rejected({ dbkey: {} })).toMatch(/^dbkey must be text/);
    expect((await shown()).name).toBe('Pasted Entry');
  });

  it('preserves an unlisted genome build when another attribute is saved', async () => {
    const { set, field, ana, id, shown } = await withDataset();
    await ana.put(`/api/datasets/${id}`, { genome_build: 'myGenome1' });
    const build = await field('dbkey');
    expect([build.value, build.options[0]]).toEqual(['myGenome1', ['myGenome1', 'myGenome1']]);
    await set('attributes', { name: 'n', dbkey: build.value });
    expect((await shown()).genome_build).toBe('myGenome1');
  });
});

describe('the datatype', () => {
  it('can be changed, which updates the column metadata, blurb and peek', async () => {
    const { set, shown, ana, history } = await withDataset();
    expect((await set('datatype', { datatype: 'tabular' })).body).toEqual({
      message: 'Changed the type to tabular.',
      status: 'success',
    });
    const table = await shown();
    expect(table).toMatchObject({
      file_ext: 'tabular',
      data_type: 'galaxy.datatypes.tabular.Tabular',
      metadata_columns: 4,
      metadata_column_types: ['str', 'int', 'int', 'str'],
      metadata_data_lines: 2,
      misc_blurb: '2 lines 4 columns, 1 comments',
    });
    expect(table.peek).toContain('<th>4</th>');
    await set('datatype', { datatype: 'txt' });
    const text = await shown();
    expect(text).toMatchObject({ file_ext: 'txt', misc_blurb: '2 lines' });
    expect(text).not.toHaveProperty('metadata_columns');
    expect(await ana.get(`/api/histories/${history}/contents?q=extension&qv=txt`)).toMatchObject({
      body: [{ hid: 1 }],
    });
  });

  it('can be changed through the API, singly or in bulk, and is inherited by copies', async () => {
    const { ana, history, id, shown } = await withDataset();
    const contents = `/api/histories/${history}/contents`;
    expect((await ana.put(`/api/datasets/${id}`, { file_ext: 'tabular' })).body.metadata_columns).toBe(4);
    const copy = (await ana.post(contents, { source: 'hda', content: id })).body;
    expect(copy).toMatchObject({ extension: 'tabular', metadata_columns: 4 });
    const change = { operation: 'change_datatype', params: { datatype: 'txt' }, items: [] };
    const items = [{ id, history_content_type: 'dataset' }];
    expect((await ana.put(`${contents}/bulk`, { ...change, items })).body.success_count).toBe(1);
    expect(await shown()).not.toHaveProperty('metadata_columns');
    const back = { ...change, params: { datatype: 'bed' }, items };
    await ana.put(`${contents}/bulk`, back);
    expect(await shown()).toMatchObject({
      metadata_columns: 4,
      metadata_nameCol: 4,
      misc_blurb: '2 regions 4 columns, 1 comments',
    });
  });

  it('is detected from the content', async () => {
    const { set, shown } = await withDataset('>a\nACGT\n>b\nGG\n');
    expect((await set('datatype_detect')).body).toEqual({
      message: 'The type was detected and changed to fasta.',
      status: 'success',
    });
    expect(await shown()).toMatchObject({ file_ext: 'fasta', metadata_sequences: 2, misc_blurb: '2 sequences' });
    expect((await set('datatype_detect')).body.message).toBe('The detected type is fasta, so nothing was changed.');
  });

  it('is detected when set to "auto", singly or in bulk', async () => {
    const { ana, history, id, shown } = await withDataset('name,age\nAnn,3\n"Lee, Bo",4\n');
    const items = [{ id, history_content_type: 'dataset' }];
    const change = { operation: 'change_datatype', params: { datatype: 'auto' }, items };
    expect((await ana.put(`/api/histories/${history}/contents/bulk`, change)).body).toMatchObject({ success_count: 1 });
    const csv = await shown();
    expect(csv).toMatchObject({ file_ext: 'csv', metadata_columns: 2 });
    // The peek splits cells as a CSV parser does, so the quoted comma stays in one cell.
    expect(csv.peek).toContain('<td>Lee, Bo</td><td>4</td>');
    await ana.put(`/api/datasets/${id}`, { file_ext: 'txt' });
    expect((await ana.put(`/api/datasets/${id}`, { file_ext: 'auto' })).body.file_ext).toBe('csv');
  });

  it('is rejected with a suggestion if it does not match the content’s compression, singly or in bulk', async () => {
    const { ana, history, id, jobs } = await withDataset('@r\nACGT\n+\nIIII\n');
    jobs.endsUploads = false;
    const pasted = (await ana.paste(history, 'x')).body;
    const compressed = pasted.outputs[0].id as string;
    await jobs.finish(ana.account, pasted.jobs[0].id, { output0: gzipSync('@r\nACGT\n+\nIIII\n') });
    const change = (dataset: string, datatype: string) => ana.put(`/api/datasets/${dataset}`, { datatype });
    expect(await change(compressed, 'fastqsanger')).toMatchObject({
      status: 400,
      body: {
        err_msg:
          'The content of "Pasted Entry" is compressed with gzip, so its datatype cannot be fastqsanger. Choose the datatype fastqsanger.gz. Tools receive the data compressed or uncompressed, as they need it.',
      },
    });
    expect((await change(id, 'fastqsanger.gz')).body.err_msg).toMatch(
      /is not compressed, .* Choose the datatype fastqsanger\. /,
    );
    const items = [compressed, id].map((one) => ({ id: one, history_content_type: 'dataset' }));
    const many = { operation: 'change_datatype', params: { datatype: 'tabular' }, items };
    expect((await ana.put(`/api/histories/${history}/contents/bulk`, many)).body).toMatchObject({
      success_count: 1,
      errors: [{ item: { id: compressed }, error: expect.stringContaining('Choose the datatype tabular.gz') }],
    });
    expect((await ana.get(`/api/datasets/${compressed}`)).body.file_ext).toBe('txt');
    for (const datatype of ['fastqsanger.gz', 'data', 'bam']) {
      expect((await change(compressed, datatype)).body.file_ext).toBe(datatype);
    }
  });

  it('is rejected with a message if it is unknown', async () => {
    const { set, shown } = await withDataset();
    expect((await set('datatype', { datatype: 'nonsense' })).body).toEqual({
      message: 'There is no datatype "nonsense". GET /api/datatypes lists the available datatypes.',
      status: 'danger',
    });
    expect((await set('datatype')).body).toEqual({ message: 'datatype is missing.', status: 'danger' });
    expect((await shown()).file_ext).toBe('txt');
  });
});

describe('interval column assignments', () => {
  it('can be set manually to existing columns, and auto-detected again', async () => {
    const { set, field, shown } = await withDataset();
    await set('datatype', { datatype: 'bed' });
    expect(await field('startCol')).toMatchObject({ type: 'select', value: '2', optional: false });
    expect((await field('nameCol')).options).toEqual([
      ['1: chrom', '1'],
      ['2: start', '2'],
      ['3: end', '3'],
      ['4: gene', '4'],
    ]);
    expect((await set('attributes', { chromCol: '4', nameCol: null, comment_lines: '7' })).body.status).toBe('success');
    const changed = await shown();
    expect(changed).toMatchObject({ metadata_chromCol: 4, metadata_startCol: 2, metadata_comment_lines: 7 });
    expect(changed).not.toHaveProperty('metadata_nameCol');
    expect(changed.peek).toContain('<th>1</th><th>2.Start</th><th>3.End</th><th>4.Chrom</th>');
    expect((await set('attributes', { chromCol: '5' })).body.message).toBe('chromCol must be a column from 1 to 4.');
    expect((await set('attributes', { chromCol: '1; rm' })).body.message).toBe('chromCol must be a whole number.');
    expect((await set('attributes', { startCol: null })).body.message).toBe('startCol must be set.');
    expect((await set('autodetect')).body.status).toBe('success');
    expect(await shown()).toMatchObject({ metadata_chromCol: 1, metadata_nameCol: 4, metadata_comment_lines: 1 });
  });

  it('are ignored for a text dataset', async () => {
    const { set, shown } = await withDataset();
    await set('attributes', { name: 'text', chromCol: '2', columns: '9' });
    expect(await shown()).not.toHaveProperty('metadata_chromCol');
  });
});

it('rejects a conversion that has no converter with a message and changes nothing', async () => {
  const { set, ana, core } = await withDataset();
  const before = await core.log.vector(ana.account);
  const { body } = await set('conversion', { target_type: 'bed' });
  expect(body).toEqual({
    message: expect.stringContaining('cannot be produced from a txt dataset: no converters are available'),
    status: 'danger',
  });
  expect(await core.log.vector(ana.account)).toEqual(before);
});
