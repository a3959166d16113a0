/** Tests the import of pages, visualisations and preferences from a Galaxy database. */
import { afterEach, describe, expect, it } from 'vitest';
import { importPreferences } from '../../../../node/import/records/preferences.js';
import type { TestUser } from '../../../fixtures/node/api/data-api.js';
import { closeDocumentServers, openDocumentServer } from '../../../fixtures/node/import/document-server.js';
import { getFixtureUuid } from '../../../support/galaxy-server/fixture.js';

afterEach(closeDocumentServers);

const HDA = 'history_dataset_association';
const HDCA = 'history_dataset_collection_association';
const PUBLISHED = { importable: true, published: true, slug: 'results' };
const directive = (call: string) => `\`\`\`galaxy\n${call}\n\`\`\`\n`;
const display = (id: number | string) => directive(`history_dataset_display(history_dataset_id=${id})`);
const canRead = (user: TestUser, urls: string[]) =>
  Promise.all(urls.map(async (url) => (await user.get(url)).status === 200));

describe('an imported page', () => {
  it('has all its revisions, with the ids in directives, embedded items and links translated', async () => {
    const { harness, owner, idOf, addPage, run } = await openDocumentServer();
    const old = harness.context.encodeId(3);
    const write = (ids: (number | string)[], link: string) =>
      `${display(ids[0] ?? '')}Set history_id=1 by hand. \${galaxy job_metrics(job_id=${ids[1]})}\n` +
      `![plot](/datasets/${link}/display) https://galaxy.example.org/api/datasets/${link} https://other.example.org/datasets/${old}`;
    const markdown = await addPage(['first', write([1, 2], old)], { title: 'x'.repeat(2000) });
    const embed = (history: number | string, dataset: string) =>
      `<div class="embedded-item" id="History-${history}"></div><div class="embedded-item" id="HistoryDatasetAssociation-${dataset}"></div>`;
    const html = await addPage([`${embed(1, old)}<script>alert(1)</script>`], {}, 'html');
    expect((await run()).findings).toMatchObject([{ rule: 'document-name-clipped' }]);
    expect((await owner.get(`/api/pages/${idOf('page', markdown)}`)).body).toMatchObject({
      revision_ids: [idOf('page_revision', 1), idOf('page_revision', 2)],
      content: write([idOf(HDA, 1), idOf('job', 2)], idOf(HDA, 3)),
      update_time: expect.stringMatching(/^2024-01-01/),
    });
    expect((await owner.get(`/api/pages/${idOf('page', html)}`)).body.content).toBe(
      embed(idOf('history', 1), idOf(HDA, 3)),
    );
    expect((await run({ rebuilds: true })).entries).toEqual([]);
  });

  it('shows its readers what Galaxy showed them, and nothing else', async () => {
    const { galaxy, harness, ana, bob, other, idOf, addPage, addWorkflow, addVersion, run } =
      await openDocumentServer();
    const history = await galaxy.addHistory(ana.id);
    const add = () => galaxy.addDataset(history, { owner: ana.id });
    const [open, restricted, replaced, element] = [await add(), await add(), await add(), await add()];
    const foreign = await galaxy.addDataset(await galaxy.addHistory(bob.id));
    await galaxy.insert('dataset_permissions', { dataset_id: restricted.dataset, action: 'access', role_id: ana.role });
    const list = await galaxy.insert('dataset_collection', { collection_type: 'list' });
    const place = { dataset_collection_id: list, element_index: 0, element_identifier: 'a' };
    await galaxy.insert('dataset_collection_element', { ...place, hda_id: element.id });
    const collection = await galaxy.insert(HDCA, { history_id: history, collection_id: list, hid: 5 });
    const [linked, closed] = [await addWorkflow({ importable: true, slug: 'trim' }), await addWorkflow()];
    for (const stored of [linked, closed]) await addVersion(stored, [{ type: 'data_input' }]);
    const text = [
      ...[open, restricted, foreign].map(({ id }) => display(id)),
      directive(`history_dataset_collection_display(history_dataset_collection_id=${collection})`),
      directive(`history_link(history_id=${history})`),
      ...[linked, closed].map((id) => directive(`workflow_display(workflow_id=${id})`)),
    ];
    const page = await addPage([display(replaced.id), text.join('')], PUBLISHED);
    expect((await run()).findings).toMatchObject([{ rule: 'page-hidden-item', detail: `${HDA} ${foreign.id}` }]);
    const dataset = ({ id }: { id: number }) => `/api/datasets/${idOf(HDA, id)}`;
    const workflow = (id: number) => `/api/workflows/${idOf('stored_workflow', id)}`;
    const shown = [`/api/pages/${idOf('page', page)}`, dataset(open), workflow(linked)];
    const ofCollection = [`/api/dataset_collections/${idOf(HDCA, collection)}`, dataset(element)];
    const hidden = [
      dataset(restricted),
      dataset(replaced),
      workflow(closed),
      `/api/histories/${idOf('history', history)}`,
    ];
    for (const reader of [other, harness.api.anonymous]) {
      expect(await canRead(reader, shown)).toEqual([true, true, true]);
      expect(await canRead(reader, [...hidden, ...ofCollection])).not.toContain(true);
    }
    expect(await canRead(harness.api.anonymous, [dataset(foreign)])).toEqual([false]);
    await galaxy.update('history', history, { importable: true, slug: 'reads' });
    await run();
    expect(await canRead(other, ofCollection)).toEqual([true, true]);
    await galaxy.update('page', page, { importable: false, published: false });
    await run();
    expect(await canRead(other, [...shown, ...ofCollection])).not.toContain(true);
  });

  it('is closed while a later run replaces the revision that embeds a private collection', async () => {
    const { galaxy, other, idOf, addPage, run } = await openDocumentServer();
    const page = await addPage([directive('x(history_dataset_collection_id=1)')], PUBLISHED);
    await run();
    const revision = await galaxy.insert('page_revision', { page_id: page, title: 'Results', content: 'Nothing' });
    await galaxy.update('page', page, { latest_revision_id: revision });
    const steps = (await run()).entries.flatMap(({ type, payload }) => {
      if ('unsharedIds' in payload) return 'collections';
      return type === 'page.revised' ? 'revision' : 'published' in payload ? `published ${payload.published}` : [];
    });
    expect(steps).toEqual(['published false', 'collections', 'revision', 'published true']);
    expect(await canRead(other, [`/api/pages/${idOf('page', page)}`])).toEqual([true]);
  });

  it('is not shared if it cannot keep all its collections private', async () => {
    const { other, idOf, addPage, run } = await openDocumentServer();
    const calls = Array.from({ length: 1001 }, (_, row) => `x(history_dataset_collection_id=${row + 1})`);
    const page = await addPage([calls.map(directive).join('')], PUBLISHED);
    expect((await run()).findings).toMatchObject([{ rule: 'page-not-shared' }]);
    expect(await canRead(other, [`/api/pages/${idOf('page', page)}`])).toEqual([false]);
  });
});

describe('an imported visualisation', () => {
  it('has its revisions with translated datasets, and opens those of the current one', async () => {
    const { galaxy, harness, ana, other, idOf, run } = await openDocumentServer();
    const history = await galaxy.addHistory(ana.id);
    const [before, current] = [await galaxy.addDataset(history), await galaxy.addDataset(history)];
    const saved = await galaxy.insert('visualization', {
      user_id: ana.id,
      title: 'Plot',
      type: 'nvd3_bar',
      ...PUBLISHED,
    });
    for (const config of [
      {
        view: {
          drawables: [
            { dataset_id: before.id, hda_ldda: 'hda' },
            { dataset_id: 1, hda_ldda: 'ldda' },
          ],
        },
      },
      '{broken',
      { dataset_id: harness.context.encodeId(current.id), tree: 'x'.repeat(70_000) },
    ])
      await galaxy.insert('visualization_revision', { visualization_id: saved, title: 'Plot', config });
    expect((await run()).findings).toMatchObject([2, 3].map((row) => ({ rule: 'visualization-unreadable', row })));
    const drawables = [
      { dataset_id: idOf(HDA, before.id) },
      { dataset_id: idOf('library_dataset_dataset_association', 1) },
    ];
    expect([...(await harness.view(ana.id)).list('visualizationRevision')]).toMatchObject([
      { config: { view: { drawables } } },
      { config: {} },
      { config: { dataset_id: idOf(HDA, current.id) } },
    ]);
    const urls = [before, current].map(({ id }) => `/api/datasets/${idOf(HDA, id)}`);
    expect(await canRead(other, [`/api/visualizations/${idOf('visualization', saved)}`, ...urls])).toEqual([
      true,
      false,
      true,
    ]);
    expect((await run({ rebuilds: true })).entries).toEqual([]);
  });
});

describe('imported preferences', () => {
  it('include what has a counterpart, follow later changes, and leave out secrets', async () => {
    const tables = {
      galaxy_session: 'update_time user_id current_history_id',
      user_dynamic_tool_association: 'user_id dynamic_tool_id hidden:flag active:flag=true',
    };
    const { galaxy, harness, ana, owner, idOf, run } = await openDocumentServer({ tables });
    const own = { user_id: ana.id };
    const [older, newer] = [await galaxy.addHistory(ana.id), await galaxy.addHistory(ana.id)];
    for (const history of [newer, older])
      await galaxy.insert('galaxy_session', { ...own, current_history_id: history });
    const lengths = await galaxy.addDataset(older, { content: 'chr1\t100\nchr2\t50\n', history_id: null });
    const channels = { push: true, email: true };
    for (const [name, value] of Object.entries({
      theme: 'lightblue',
      favorites: { tools: ['cat1'] },
      notifications: { preferences: { message: { enabled: false, channels } } },
      dbkeys: { yeast: { name: 'Yeast', len: lengths.id, count: '2' }, lost: { name: 'Lost', len: 99 } },
      extra_user_preferences: { 'cloud|password': 'hunter2' },
    }))
      await galaxy.insert('user_preference', { ...own, name, value });
    await galaxy.insert('default_user_permissions', { ...own, action: 'access', role_id: ana.role });
    await galaxy.insert('page_rating_association', { ...own, page_id: 1, rating: 5 });
    const tool = await galaxy.insert('dynamic_tool', {
      value: { class: 'GalaxyUserTool', id: 'count', name: 'Count' },
    });
    await galaxy.insert('user_dynamic_tool_association', { ...own, dynamic_tool_id: tool });
    const first = await run();
    expect(first.findings).toMatchObject([
      { rule: 'user-data-left-out', detail: 'page_rating_association: 1' },
      { rule: 'preference-left-out', detail: 'extra_user_preferences' },
      { rule: 'genome-build-unreadable', detail: 'lost' },
    ]);
    expect(JSON.stringify(first)).not.toContain('hunter2');
    const view = await harness.view(ana.id);
    expect(view.get('account', owner.account)).toMatchObject({
      currentHistory: idOf('history', older),
      newAccess: [owner.account],
      preferences: { theme: 'lightblue', notifications: { message: { enabled: false, channels } } },
    });
    expect([...view.list('userTool')]).toMatchObject([{ uuid: getFixtureUuid('dynamic_tool', tool), active: true }]);
    const url = `/api/users/${owner.account}`;
    expect((await owner.get(`${url}/favorites`)).body).toMatchObject({ tools: ['cat1'] });
    expect((await owner.get(`${url}/custom_builds`)).body).toMatchObject([{ id: 'yeast', name: 'Yeast', count: '2' }]);
    expect((await run({ rebuilds: true })).entries).toEqual([]);
    for (const table of ['user_preference', 'default_user_permissions']) await galaxy.remove(table, {});
    await run();
    const { preferences, newAccess } = view.get('account', owner.account) ?? {};
    expect([preferences, newAccess]).toEqual([{}, []]);
    expect((await owner.get(`${url}/custom_builds`)).body).toEqual([]);
  });

  it('do not replace those of an account that existed before', async () => {
    const { galaxy, harness, ana, owner, run } = await openDocumentServer();
    const own = { newAccess: [owner.account], preferences: { theme: 'pride', favorites: '{"tools":["sort1"]}' } };
    await harness.api.core.log.append(owner.account, () => [
      { type: 'account.updated', payload: { id: owner.account, ...own } },
    ]);
    await galaxy.insert('user_preference', { user_id: ana.id, name: 'theme', value: 'lightblue' });
    const { entries, findings } = await run({}, [
      (context, user) => importPreferences(context, { ...user, isMerged: true }),
    ]);
    expect(entries).toEqual([]);
    expect(findings.map(({ detail }) => detail)).toEqual(['theme', 'default access roles']);
  });
});

it('imports the documents of a release that lacks the later tables and columns', async () => {
  const without = [
    ...['workflow_comment', 'workflow_invocation_message', 'workflow.source_metadata'],
    ...['workflow_step.when_expression', 'workflow_step.parent_comment_id'],
  ];
  const { galaxy, ana, owner, idOf, addWorkflow, addVersion, run } = await openDocumentServer({ without });
  const version = await addVersion(await addWorkflow(), [{ type: 'data_input' }]);
  const history = await galaxy.addHistory(ana.id);
  await galaxy.insert('workflow_invocation', { workflow_id: version.id, history_id: history, state: null });
  expect((await run()).findings).toEqual([]);
  expect((await owner.get(`/api/invocations/${idOf('workflow_invocation', 1)}`)).body.state).toBe('completed');
});
