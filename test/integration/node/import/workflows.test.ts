/** Tests the import of workflows and their invocations from a Galaxy database. */
import { gunzipSync } from 'node:zlib';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { UserImportPart } from '../../../../node/import/context.js';
import { importInvocations } from '../../../../node/import/records/invocations.js';
import { importWorkflows } from '../../../../node/import/records/workflows.js';
import { getExistingStepJobs, resolveInvocation } from '../../../../node/workflows/invocations/progress.js';
import { loadWorkflowDefinition } from '../../../../node/workflows/versions.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import {
  closeDocumentServers,
  openDocumentServer,
  type StepRow,
} from '../../../fixtures/node/import/document-server.js';
import { getFixtureUuid } from '../../../support/galaxy-server/fixture.js';

afterEach(closeDocumentServers);

const HDA = 'history_dataset_association';
const HDCA = 'history_dataset_collection_association';
const INPUT: StepRow = { type: 'data_input', label: 'reads', tool_inputs: { optional: false } };
const CAT: StepRow = {
  tool_id: 'cat1',
  tool_version: '1.0.0',
  label: 'join',
  tool_inputs: { input1: { __class__: 'ConnectedValue' } },
  from: { input1: [0, 'output'] },
};
const listRules = ({ findings }: { findings: { rule: string }[] }) => findings.map(({ rule }) => rule);

describe('an imported workflow', () => {
  it('has every version under its number, and is downloaded as Galaxy exports it', async () => {
    const tables = { workflow: 'readme doi:json' };
    const { galaxy, ana, bob, owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer({ tables });
    const stored = await addWorkflow();
    for (let version = 0; version < 11; version++) await addVersion(stored, [INPUT], { name: `Draft ${version}` });
    const inner = await addVersion(null, [INPUT, CAT], { name: 'Inner' });
    const tool = { ...CAT, tool_id: 'shed.example.org/repos/lab/trim/trim/2', when_expression: '"$(inputs.when)"' };
    const nested: StepRow = {
      type: 'subworkflow',
      subworkflow_id: inner.id,
      from: { reads: [1, 'out', inner.steps[0]] },
    };
    const { id, steps } = await addVersion(stored, [INPUT, tool, nested], {
      license: 'MIT',
      readme: 'Trims reads.',
      doi: ['10.1000/1'],
      creator_metadata: [{ class: 'Organization', name: 'The lab' }],
      reports_config: { markdown: '# Report' },
    });
    const step = { workflow_step_id: steps[1] };
    await galaxy.insert('workflow_output', { ...step, output_name: 'out' });
    await galaxy.insert('workflow_output', { ...step, output_name: 'out', label: 'trimmed' });
    const rename = { action_type: 'RenameDatasetAction', output_name: 'out', action_arguments: { newname: 'short' } };
    await galaxy.insert('post_job_action', { ...step, ...rename });
    await galaxy.insert('workflow_step_input', { ...step, name: 'length', default_value: 20, default_value_set: true });
    await galaxy.insert('workflow_step_annotation_association', { ...step, user_id: bob.id, annotation: 'private' });
    await galaxy.insert('workflow_step_annotation_association', { ...step, user_id: ana.id, annotation: 'Trims' });
    const frame = { type: 'frame', color: 'none', position: [1, 2], size: [3, 4], data: { title: 'QC' } };
    const comment = await galaxy.insert('workflow_comment', { workflow_id: id, order_index: 0, ...frame });
    await galaxy.update('workflow_step', steps[1] as number, { parent_comment_id: comment });
    await galaxy.insert('stored_workflow_tag_association', {
      stored_workflow_id: stored,
      user_id: ana.id,
      user_tname: 'qc',
    });
    await galaxy.insert('stored_workflow_menu_entry', { stored_workflow_id: stored, user_id: ana.id });
    expect(listRules(await run())).toEqual(['notes-of-others']);

    const url = `/api/workflows/${idOf('stored_workflow', stored)}`;
    expect((await owner.get(url)).body).toMatchObject({ version: 11, show_in_tool_panel: true });
    for (const version of [0, 7, 10])
      expect((await owner.get(`${url}/download?version=${version}`)).body.name).toBe(`Draft ${version}`);
    const file = (await owner.get(`${url}/download`)).body;
    expect(file).toMatchObject({
      uuid: getFixtureUuid('workflow', id),
      tags: ['qc'],
      license: 'MIT',
      readme: 'Trims reads.',
      doi: ['10.1000/1'],
      creator: [{ name: 'The lab' }],
      report: { markdown: '# Report' },
      comments: [{ id: 0, ...frame, child_steps: [1] }],
    });
    expect(file.steps[1]).toMatchObject({
      tool_id: tool.tool_id,
      annotation: 'Trims',
      when: '$(inputs.when)',
      in: { length: { default: 20 } },
      input_connections: { input1: { id: 0, output_name: 'output' } },
      workflow_outputs: [{ output_name: 'out', label: 'trimmed' }],
      post_job_actions: { RenameDatasetActionout: rename },
    });
    expect(file.steps[2]).toMatchObject({
      input_connections: { reads: { id: 1, output_name: 'out', input_subworkflow_step_id: 0 } },
      subworkflow: { name: 'Inner', steps: { 1: { tool_id: 'cat1' } } },
    });
    expect((await run({ rebuilds: true })).entries).toEqual([]);
  });

  it('is listed by its update time in Galaxy, until its owner changes it', async () => {
    const { owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    for (const year of [2024, 2026, 2025])
      await addVersion(await addWorkflow({ name: `${year}`, update_time: Date.UTC(year, 5), importable: true }), [
        INPUT,
      ]);
    await run();
    const list = async () => (await owner.get('/api/workflows')).body as { name: string; update_time: string }[];
    expect((await list()).map(({ update_time: time }) => time.slice(0, 7))).toEqual(['2026-06', '2025-06', '2024-06']);
    await owner.put(`/api/workflows/${idOf('stored_workflow', 1)}`, { tags: ['new'] });
    expect((await list()).find(({ name }) => name === '2024')?.update_time).not.toMatch(/^2024-06/);
  });

  it('keeps the numbers of its versions if one is damaged, and repairs what old releases accepted', async () => {
    const { galaxy, owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    const stored = await addWorkflow();
    await addVersion(stored, [{ ...CAT, from: {}, tool_inputs: '{"password": "hunter2' }]);
    const unlabelled = { type: 'data_input', uuid: null, tool_inputs: { name: 'reads' } };
    const state = { input1: JSON.stringify({ values: [{ src: 'hda', id: 7 }] }), lines: '"5"' };
    const old = await addVersion(stored, [unlabelled, unlabelled, { ...CAT, tool_inputs: state, from: {} }]);
    await addVersion(stored, [INPUT, { ...CAT, from: { input1: [1, 'out'] } }], { has_cycles: true });
    await galaxy.update('stored_workflow', stored, { latest_workflow_id: old.id });
    const result = await run();
    expect(new Set(listRules(result))).toEqual(
      new Set(['workflow-unreadable', 'workflow-repaired', 'workflow-fixed-data', 'document-current-revision']),
    );
    expect(JSON.stringify(result.findings)).not.toContain('hunter2');
    const download = async (query: string) =>
      (await owner.get(`/api/workflows/${idOf('stored_workflow', stored)}/download${query}`)).body;
    expect((await download('?version=0')).steps).toMatchObject({
      0: { tool_id: 'cat1', tool_state: '{"password": "hunter2' },
    });
    expect(await download('?version=2')).toHaveProperty('steps.1.input_connections', {});
    for (const file of [await download('?version=1'), await download('')]) {
      expect(file).toMatchObject({
        steps: { 0: { label: 'reads' }, 1: { label: 'reads (2)' } },
        has_foreign_ids: true,
      });
      expect(JSON.parse((file.steps[2] as unknown as { tool_state: string }).tool_state)).toEqual({
        input1: { values: [{ src: 'hda', id: idOf(HDA, 7) }] },
        lines: '5',
      });
    }
  });

  it('with an unknown type of step can be downloaded whole, but neither runs nor shows its secrets', async () => {
    const { owner, other, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    const stored = await addWorkflow({ importable: true, published: true });
    const state = { default: { class: 'File', location: 'https://data.example.org/reads?token=hunter2' } };
    const inner = await addVersion(null, [INPUT, { type: 'loop', tool_inputs: state, from: { input: [0, 'output'] } }]);
    await addVersion(stored, [INPUT, CAT, { type: 'subworkflow', subworkflow_id: inner.id }]);
    const { findings, entries } = await run();
    expect(findings).toMatchObject([{ rule: 'workflow-unreadable', detail: 'step 2 has the unknown type "loop"' }]);
    expect(entries.find(({ type }) => type === 'workflow.revised')?.payload.hasSecrets).toBe(true);
    const url = `/api/workflows/${idOf('stored_workflow', stored)}`;
    expect((await owner.get(`${url}/download`)).body.steps).toMatchObject({
      1: { tool_id: 'cat1' },
      2: { subworkflow: { steps: { 1: { type: 'loop', tool_state: JSON.stringify(state) } } } },
    });
    const shared = await other.get(`${url}/download`);
    expect([shared.status, shared.text.includes('hunter2')]).toEqual([200, false]);
    expect((await owner.post(`${url}/invocations`, {})).text).toMatch(/cannot be run.*unknown type/);
  });

  it("that cannot be read has no Format 2, and its run's archive has the original and can be imported", async () => {
    const { galaxy, harness, ana, owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    const { id } = await addVersion(await addWorkflow(), [INPUT, { type: 'loop' }]);
    await galaxy.insert('workflow_invocation', {
      workflow_id: id,
      history_id: await galaxy.addHistory(ana.id),
      state: 'scheduled',
    });
    await run();
    for (const style of ['format2', 'format2_wrapped_yaml']) {
      const { status, text } = await owner.get(`/api/workflows/${idOf('stored_workflow', 1)}/download?style=${style}`);
      expect([status, text]).toEqual([400, expect.stringContaining('style=ga')]);
    }
    const format = { model_store_format: 'tgz' };
    const { body } = await owner.post(
      `/api/invocations/${idOf('workflow_invocation', 1)}/prepare_store_download`,
      format,
    );
    const url = `/api/short_term_storage/${body.storage_request_id}`;
    const { rawPayload } = await harness.api.server.app.inject({ url, headers: { 'x-api-key': owner.key } });
    expect(gunzipSync(rawPayload).toString()).toMatch(/\.original\.ga.*"type": "loop"/s);
    const history_id = (await owner.post('/api/histories', {})).body.id;
    const store_content_uri = `base64://${rawPayload.toString('base64')}`;
    expect(await owner.post('/api/invocations/from_store', { ...format, history_id, store_content_uri })).toMatchObject(
      { status: 200 },
    );
  });

  it('gets the steps that an earlier run left out, also if they have a secret', async () => {
    const { galaxy, owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    const { id } = await addVersion(await addWorkflow(), []);
    await run();
    const state = { default: { class: 'File', location: 'https://data.example.org/reads?token=hunter2' } };
    await galaxy.insert('workflow_step', { workflow_id: id, type: 'data_input', tool_inputs: state });
    await run({ rebuilds: true });
    expect((await owner.get(`/api/workflows/${idOf('stored_workflow', 1)}/download`)).text).toContain('hunter2');
  });

  it('counts as missing data if not even its file can be stored', async () => {
    const { addWorkflow, addVersion, run } = await openDocumentServer();
    await addVersion(await addWorkflow(), [{ type: 'subworkflow', subworkflow_id: 1 }]);
    expect((await run()).findings).toMatchObject([{ rule: 'workflow-lost', isTemporary: true }]);
  });

  it('has its pick_value steps, and its runs have what they picked and where they failed', async () => {
    const { galaxy, ana, owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    const pick: StepRow = {
      type: 'pick_value',
      tool_inputs: { mode: 'first_or_skip', num_inputs: 2 },
      from: { input_0: [0, 'output'] },
    };
    const inner = await addVersion(null, [INPUT, pick]);
    const outer = await addVersion(await addWorkflow(), [
      INPUT,
      pick,
      { type: 'subworkflow', subworkflow_id: inner.id },
    ]);
    const step = { workflow_step_id: outer.steps[1] };
    await galaxy.insert('post_job_action', { ...step, action_type: 'HideDatasetAction', output_name: 'output' });
    await galaxy.insert('workflow_output', { ...step, output_name: 'output', label: 'best' });
    const history = await galaxy.addHistory(ana.id);
    const { id } = await galaxy.addDataset(history);
    const invoke = (version: number) =>
      galaxy.insert('workflow_invocation', { workflow_id: version, history_id: history, state: 'failed' });
    const root = { workflow_invocation_id: await invoke(outer.id) };
    await galaxy.insert('workflow_invocation_to_subworkflow_invocation_association', {
      ...root,
      workflow_step_id: outer.steps[2],
      subworkflow_invocation_id: await invoke(inner.id),
    });
    await galaxy.insert('workflow_invocation_message', {
      ...root,
      workflow_step_id: inner.steps[1],
      reason: 'expression_evaluation_failed',
    });
    await galaxy.insert('workflow_invocation_step_output_dataset_association', {
      workflow_invocation_step_id: await galaxy.insert('workflow_invocation_step', { ...root, ...step }),
      dataset_id: id,
      output_name: 'output',
    });
    expect((await run()).findings).toEqual([]);
    expect((await owner.get(`/api/workflows/${idOf('stored_workflow', 1)}/download`)).body.steps).toMatchObject({
      1: { type: 'pick_value', post_job_actions: { HideDatasetActionoutput: {} } },
      2: { subworkflow: { steps: { 1: { tool_state: JSON.stringify(pick.tool_inputs) } } } },
    });
    expect((await owner.get(`/api/invocations/${idOf('workflow_invocation', 1)}`)).body).toMatchObject({
      outputs: { best: { id: idOf(HDA, id) } },
      messages: [{ workflow_step_id: 1, workflow_step_index_path: [2] }],
    });
  });

  it('stores no secret of a URL in plain text', async () => {
    const { galaxy, owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    const location = 'https://data.example.org/reads?token=hunter2';
    const { steps } = await addVersion(await addWorkflow(), [INPUT], { source_metadata: { url: location } });
    const given = { name: 'input', default_value: { class: 'File', location }, default_value_set: true };
    await galaxy.insert('workflow_step_input', { workflow_step_id: steps[0], ...given });
    const { entries } = await run();
    expect(entries.find(({ type }) => type === 'workflow.revised')?.payload.hasSecrets).toBe(true);
    expect(JSON.stringify(entries)).not.toContain('hunter2');
    const file = (await owner.get(`/api/workflows/${idOf('stored_workflow', 1)}/download`)).body;
    expect(file).toHaveProperty('steps.0.in.input.default.location', location);
    expect(file).toHaveProperty('source_metadata', { url: 'https://data.example.org/reads' });
    expect((await run({ rebuilds: true })).entries).toEqual([]);
  });

  it('is closed before a version arrives that was saved after its sharing was withdrawn', async () => {
    const { galaxy, bob, other, idOf, addWorkflow, addVersion, run } = await openDocumentServer();
    const stored = await addWorkflow({ importable: true, published: true, slug: 'trim' });
    await galaxy.insert('stored_workflow_user_share_connection', { stored_workflow_id: stored, user_id: bob.id });
    await addVersion(stored, [INPUT]);
    await addVersion(stored, [INPUT, CAT]);
    await run();
    const url = `/api/workflows/${idOf('stored_workflow', stored)}`;
    expect([(await other.get(url)).status, (await other.get(`${url}?version=0`)).status]).toEqual([200, 404]);
    await galaxy.update('stored_workflow', stored, { importable: false, published: false });
    await galaxy.remove('stored_workflow_user_share_connection', {});
    await addVersion(stored, [INPUT]);
    const interrupted: UserImportPart = async function* (context, user) {
      for await (const unit of importWorkflows(context, user)) {
        yield unit;
        if (unit.key.startsWith('workflow/')) return;
      }
    };
    expect((await run({}, [interrupted])).entries.at(-1)?.type).toBe('workflow.revised');
    expect((await other.get(url)).status).toBe(403);
  });

  it('gets no later version and is not shared while earlier versions cannot be read', async () => {
    const { harness, ana, addWorkflow, addVersion, galaxy } = await openDocumentServer();
    const stored = await addWorkflow({ importable: true });
    for (let version = 0; version < 11; version++) await addVersion(stored, []);
    const database = await galaxy.open();
    const [view, outcomes] = [await harness.view(ana.id), [] as string[]];
    const user = { row: { id: ana.id }, account: view.account };
    for await (const unit of importWorkflows({ ...harness.context, database }, user)) {
      if (outcomes.length === 1) vi.spyOn(database, 'select').mockRejectedValueOnce(new Error('timed out'));
      outcomes.push(
        await unit
          .build(view, () => {})
          .then(
            () => 'built',
            () => 'failed',
          ),
      );
    }
    expect(outcomes).toEqual(['built', 'failed', 'failed', 'failed']);
  });
});

describe('an imported invocation', () => {
  /** Adds a run with a single job, and a subworkflow whose step is mapped over two datasets. */
  async function setUp({ isOwn = true, state = 'scheduled' } = {}) {
    const server = await openDocumentServer();
    const { galaxy, ana, bob, addWorkflow, addVersion } = server;
    const stored = await addWorkflow({ user_id: isOwn ? ana.id : bob.id });
    const inner = await addVersion(null, [INPUT, CAT]);
    const outer = await addVersion(stored, [
      INPUT,
      { type: 'parameter_input', label: 'lines', tool_inputs: { parameter_type: 'integer' } },
      CAT,
      { type: 'subworkflow', subworkflow_id: inner.id, from: { reads: [0, 'output', inner.steps[0]] } },
    ]);
    for (const [step, output, label] of [
      [inner.steps[1], 'out_file1', 'each'],
      [outer.steps[1], 'output', 'count'],
      [outer.steps[2], 'out_file1', 'joined'],
      [outer.steps[3], 'each', 'all'],
    ])
      await galaxy.insert('workflow_output', { workflow_step_id: step, output_name: output, label });
    const history = await galaxy.addHistory(ana.id);
    const input = await galaxy.addDataset(history);
    const group = await galaxy.insert('implicit_collection_jobs');
    const elements = await galaxy.insert('dataset_collection', { collection_type: 'list' });
    for (const number of [0, 1, 2]) {
      const job = await galaxy.insert('job', { history_id: history, user_id: ana.id });
      const { id } = await galaxy.addDataset(history);
      await galaxy.insert('job_to_output_dataset', { job_id: job, dataset_id: id, name: 'out_file1' });
      if (number === 0) continue;
      const place = { implicit_collection_jobs_id: group, job_id: job, order_index: 2 - number };
      await galaxy.insert('implicit_collection_jobs_job_association', place);
      const element = { hda_id: id, element_index: 2 - number, element_identifier: `sample ${number}` };
      await galaxy.insert('dataset_collection_element', { dataset_collection_id: elements, ...element });
    }
    const mapped = { implicit_collection_jobs_id: group, implicit_output_name: 'out_file1' };
    const collection = await galaxy.insert(HDCA, { history_id: history, collection_id: elements, hid: 5, ...mapped });
    const root = await galaxy.insert('workflow_invocation', { workflow_id: outer.id, history_id: history, state });
    const child = await galaxy.insert('workflow_invocation', { workflow_id: inner.id, history_id: history });
    const at = (index: number) => ({ workflow_invocation_id: root, workflow_step_id: outer.steps[index] });
    await galaxy.insert('workflow_invocation_to_subworkflow_invocation_association', {
      ...at(3),
      subworkflow_invocation_id: child,
    });
    await galaxy.insert('workflow_request_to_input_dataset', { ...at(0), dataset_id: input.id });
    await galaxy.insert('workflow_request_input_step_parameter', { ...at(1), parameter_value: 5 });
    for (const [type, name, value] of [
      ['replacements', 'sample', 'liver'],
      ['step', outer.steps[2], { input2: { src: 'hda', id: input.id } }],
      ['step', outer.steps[3], { [Number(inner.steps[1])]: { lines: 3 } }],
    ])
      await galaxy.insert('workflow_request_input_parameters', { workflow_invocation_id: root, type, name, value });
    const single = await galaxy.insert('workflow_invocation_step', { ...at(2), job_id: 1 });
    await galaxy.insert('workflow_invocation_step_output_dataset_collection_association', {
      workflow_invocation_step_id: await galaxy.insert('workflow_invocation_step', {
        workflow_invocation_id: child,
        workflow_step_id: inner.steps[1],
        implicit_collection_jobs_id: group,
      }),
      dataset_collection_id: collection,
      output_name: 'out_file1',
    });
    const url = `/api/invocations/${server.idOf('workflow_invocation', root)}`;
    return { ...server, stored, outer, root, child, single, group, collection, at, url };
  }

  it('names the jobs and outputs that the import of its history created', async () => {
    const { owner, other, idOf, run, url, root, child, single, collection, stored, outer, addVersion } = await setUp();
    await addVersion(stored, [INPUT]);
    expect(listRules(await run())).toEqual([]);
    const { body } = await owner.get(url);
    expect(body).toMatchObject({
      state: 'completed',
      uuid: getFixtureUuid('workflow_invocation', root),
      workflow_id: idOf('workflow', outer.id),
      update_time: expect.stringMatching(/^2024-01-01T00:00:01/),
      inputs: { 0: { id: idOf(HDA, 1), src: 'hda' } },
      input_step_parameters: { lines: { parameter_value: 5 } },
      outputs: { joined: { id: idOf(HDA, 2) } },
      output_collections: { all: { id: idOf(HDCA, collection) } },
      output_values: { count: 5 },
    });
    expect(body).toHaveProperty('steps.3.subworkflow_invocation_id', idOf('workflow_invocation', child));
    const step = await owner.get(`/api/invocations/steps/${idOf('workflow_invocation_step', single)}`);
    expect(step.body).toMatchObject({ order_index: 2, job_id: idOf('job', 1) });
    const inner = (await owner.get(`/api/invocations/${idOf('workflow_invocation', child)}?step_details=true`)).body;
    expect(inner.steps[1].jobs.map(({ id }: { id: string }) => id)).toEqual([idOf('job', 3), idOf('job', 2)]);
    expect(inner).toHaveProperty('steps.1.implicit_collection_jobs_id', idOf(HDCA, collection));
    expect((await owner.get(`${url}/jobs_summary`)).body).toHaveProperty('states', { ok: 3 });
    expect((await owner.get(`${url}/request`)).body).toMatchObject({
      replacement_params: { sample: 'liver' },
      parameters: { 2: { input2: { src: 'hda', id: idOf(HDA, 1) } }, 3: { '1|lines': 3 } },
    });
    expect((await owner.get(`${url}/report`)).body).toHaveProperty(
      'markdown',
      expect.stringContaining(`invocation_id=${body.id}`),
    );
    expect((await other.get(url)).status).toBe(404);
    expect((await run({ rebuilds: true })).entries).toEqual([]);
  });

  it('has ended before it exists, and is replaced once Galaxy has finished it', async () => {
    const { galaxy, owner, idOf, run, url, root, at, outer } = await setUp({ state: 'ready' });
    const first = await run();
    expect(listRules(first)).toEqual(['invocation-unfinished']);
    const own = first.entries.filter(({ payload }) => payload.id === idOf('workflow_invocation', root));
    expect([own[0]?.type, own.at(-1)?.type]).toEqual(['invocation.ended', 'invocation.created']);
    expect((await owner.get(url)).body.state).toBe('cancelled');
    await galaxy.update('workflow_invocation', root, { state: 'scheduled' });
    await run();
    expect((await owner.get(url)).body).toMatchObject({ state: 'completed', messages: [] });
    await galaxy.update('workflow_invocation', root, { state: 'failed' });
    const cause = { reason: 'dataset_failed', hda_id: 2, dependent_workflow_step_id: outer.steps[2] };
    await galaxy.insert('workflow_invocation_message', { ...at(3), ...cause });
    await run();
    expect((await owner.get(url)).body).toMatchObject({
      state: 'failed',
      messages: [
        { reason: 'dataset_failed', hda_id: idOf(HDA, 2), workflow_step_id: 3, dependent_workflow_step_id: 2 },
      ],
    });
  });

  it("of another user's workflow opens without granting that workflow", async () => {
    const { owner, idOf, run, url, stored } = await setUp({ isOwn: false });
    await run();
    expect((await owner.get(url)).body).toHaveProperty('outputs.joined.id', idOf(HDA, 2));
    expect((await owner.get(`/api/workflows/${idOf('stored_workflow', stored)}`)).status).toBe(403);
    expect((await owner.get('/api/workflows?show_hidden=true')).body).toEqual([]);
    expect((await run({ rebuilds: true })).entries).toEqual([]);
  });

  it('lists more jobs for a step than fit into one entry', async () => {
    const { galaxy, harness, ana, idOf, run, group, child } = await setUp();
    const rows = Array.from({ length: 4500 }, (_, number) => number + 4);
    await galaxy.batch(async () => {
      for (const row of rows) {
        const place = { implicit_collection_jobs_id: group, job_id: row, order_index: row };
        await galaxy.insert('implicit_collection_jobs_job_association', place);
      }
    });
    await run({}, [importWorkflows, importInvocations]);
    const stored = await harness.view(ana.id);
    const view = { get: (kind: 'job', id: string) => (kind === 'job' ? { id } : stored.get(kind, id)) } as AccountView;
    const record = stored.get('invocation', idOf('workflow_invocation', child));
    const invocation = record && resolveInvocation(view, record, loadWorkflowDefinition);
    expect(invocation && getExistingStepJobs(invocation, 1)).toEqual([3, 2, ...rows].map((row) => idOf('job', row)));
  });
});
