/** Whole runs of an import, on a running node in this process. */
import { chmodSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { ImportReportLine } from '../../../../node/import/report.js';
import { deriveImportedId } from '../../../../protocol/account/imported-ids.js';
import type { DatasetRecord } from '../../../../protocol/account/records.js';
import { SignedDataPlacementRules } from '../../../../protocol/placement/rules.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { startCoordinator } from '../../../fixtures/coordinator/support.js';
import { openScene } from '../../../fixtures/node/import/run-scene.js';
import { OLD_API_KEYS, PAPER_CONTENT } from '../../../fixtures/node/import/small-server.js';
import { eventually } from '../../../support/stand-alone.js';

it('imports nothing while a name conflicts, and stays read-only until the last run matches', async () => {
  const { dataFolder, galaxy, rows, node, ask, run, request, accountOf } = await openScene();
  await node.parts.accounts.signUp({ email: 'other@example.org', username: 'bob', password: 'long enough' });
  const dry = await run({ mode: 'dry-run' });
  expect(dry).toMatchObject({
    isMatched: false,
    users: { imported: 1, conflicts: 1 },
    amounts: { bytes: { old: 30 } },
  });
  await expect(run()).rejects.toMatchObject({ code: 'import/conflicts' });
  expect([await accountOf('ada'), node.parts.blobs.usage().blobs, (await ask('import-status')).imports]).toEqual([
    undefined,
    0,
    [],
  ]);

  const file = galaxy.getDatasetPath(rows.figure.dataset);
  renameSync(file, `${file}.away`);
  const mapping = galaxy.writeFile('mapping.yml', readFileSync(dry.report.conflicts as string));
  const first = await run({ mapping, finish: true });
  expect(first).toMatchObject({ isMatched: false, isFinished: false, findings: { 'dataset-file-missing': 1 } });
  expect(first.amounts).toMatchObject({
    datasets: { old: 3, here: 3 },
    jobs: { old: 1, here: 1 },
    bytes: { old: 35, here: 11 },
  });
  expect(statSync(first.report.json).mode & 0o777).toBe(0o600);
  expect(JSON.parse(readFileSync(first.report.json, 'utf8')).lines).toContainEqual(
    expect.objectContaining({ rule: 'dataset-file-missing', row: rows.figure.id, account: await accountOf('ada') }),
  );
  expect((await request('ada', 'histories', 0, 'POST')).status).toBe(403);
  expect(String((await ask('status')).text)).toContain('is unfinished');
  await expect(ask('join', { line: '' })).rejects.toMatchObject({ code: 'import/unfinished' });
  galaxy.writeSettings({ id_secret: 'another secret' });
  await expect(run()).rejects.toMatchObject({ code: 'import/other-secret' });
  galaxy.writeSettings();

  renameSync(`${file}.away`, file);
  let isChanged = false;
  const busy = await run({ finish: true }, ({ doing }) => {
    if (doing !== 'accounts' || isChanged) return;
    isChanged = true;
    void galaxy.addHistory(rows.bob.id);
  });
  expect([busy.isFinished, busy.problems]).toEqual([false, [expect.stringContaining('still in use')]]);
  expect(await run({ finish: true })).toMatchObject({
    isMatched: true,
    isFinished: true,
    amounts: { histories: { here: 4 } },
  });
  expect(await (await request('ada', 'datasets/ID/display', rows.figure.id)).text()).toBe(PAPER_CONTENT);
  expect((await request('ada', 'histories', 0, 'POST')).status).toBe(200);
  await expect(run()).rejects.toMatchObject({ code: 'import/finished' });
  expect(readdirSync(join(dataFolder, 'cache'))).not.toContain('import');
});

it('skips what is unchanged, withdraws what has vanished, and never revives an erased account', async () => {
  const { dataFolder, galaxy, rows, node, ask, run, request, accountOf } = await openScene();
  const permission = { dataset_id: rows.figure.dataset, action: 'manage permissions', role_id: rows.bob.role };
  await galaxy.insert('dataset_permissions', permission);
  const first = await run();
  expect(first).toMatchObject({ isMatched: true });
  const listManagers = async () =>
    [...(await node.parts.log.view((await accountOf('ada')) as string)).list('dataset')].flatMap(
      ({ manage }) => manage,
    );
  expect(await listManagers()).toContain(await accountOf('bob'));
  const ownerOf = vi.spyOn(node.parts.log, 'ownerOf');
  expect(await run()).toMatchObject({ amounts: first.amounts, units: { built: 0, entries: 0 } });
  expect(ownerOf).not.toHaveBeenCalledWith(deriveImportedId(first.server, 'job', galaxy.cipher.encode(rows.job)));
  const statuses = () =>
    Promise.all(
      [request('bob', 'histories/ID', rows.draft), request('bob', 'datasets/ID/display', rows.figure.id)].map(
        async (one) => (await one).ok,
      ),
    );
  expect(await statuses()).toEqual([true, true]);
  await galaxy.remove('history', rows.draft);
  await galaxy.remove('history_dataset_association', rows.figure.id);
  const histories = (first.amounts.histories?.old ?? 0) - 1;
  const amounts = { histories: { old: histories, here: histories } };
  expect(await run()).toMatchObject({ isMatched: true, amounts, findings: { 'row-vanished': 3 } });
  expect((await run()).amounts).toMatchObject(amounts);
  expect(await statuses()).toEqual([false, false]);

  const bob = (await accountOf('bob')) as string;
  expect(await listManagers()).not.toContain(bob);
  const findTraces = () =>
    readdirSync(join(dataFolder, 'imports'), { recursive: true, withFileTypes: true })
      .filter(
        (one) => one.isFile() && new RegExp(`${bob}|bob@`).test(readFileSync(join(one.parentPath, one.name), 'utf8')),
      )
      .map(({ name }) => name);
  expect(findTraces().sort()).toEqual(['report.json', 'report.txt']);
  mkdirSync(join(dataFolder, 'imports/archives'));
  const foreign = ['dump.tmp', 'archives/report.txt'].map((name) => join(dataFolder, 'imports', name));
  const bytes = Buffer.from([0xff, 0x0d, 0x0a, 0x80]);
  for (const path of foreign) writeFileSync(path, bytes);
  await ask('user-erase', { login: 'bob', yes: true, wait: true });
  await eventually('the reports do not name the user', () => findTraces().length === 0);
  // The removed history has left its dataset behind.
  const last = await run({ finish: true, accept: { 'item-without-history': 1 } });
  expect(last).toMatchObject({ isFinished: true, users: { imported: 1 }, findings: { 'user-erased': 1 } });
  expect([await accountOf('bob'), await node.parts.log.vector(bob), findTraces()]).toEqual([undefined, {}, []]);
  expect(foreign.map((path) => readFileSync(path))).toEqual([bytes, bytes]);
});

it('rejects an older database, and can be finished without the old server', async () => {
  const { galaxy, rows, ask, run, request } = await openScene();
  const loose = await galaxy.insert('job', { history_id: null });
  const stateless = await galaxy.addDataset(rows.paper, { content: 'kept\n', dataset: { state: null } });
  expect((await run()).findings).toMatchObject({ 'item-without-history': 1, 'dataset-damaged': 1 });
  expect(await (await request('ada', 'datasets/ID', stateless.id)).json()).toMatchObject({
    state: 'error',
    file_size: 5,
  });
  await galaxy.remove('job', loose);
  await expect(run()).rejects.toMatchObject({ code: 'import/older-database' });
  expect(await run({ acceptOlder: true })).toMatchObject({ isMatched: true });

  renameSync(galaxy.file, `${galaxy.file}.away`);
  await expect(ask('import-finish', { server: 'another' })).rejects.toMatchObject({ code: 'import/not-one' });
  await ask('import-finish');
  expect((await request('ada', 'histories', 0, 'POST')).status).toBe(200);
  expect((await ask('import-status')).imports).toMatchObject([{ stage: 'finished' }]);
});

it('imports the other users when the database cannot return a row', async () => {
  const { galaxy, rows, run, request } = await openScene();
  await galaxy.update('job', rows.job, { tool_stdout: '~'.repeat(20_000) });
  await galaxy.execute('PRAGMA wal_checkpoint(TRUNCATE)');
  // A long value continues on further pages, each of which begins with the number of the next.
  const file = galaxy.databaseUrl.replace(/^sqlite:\/\/\/|\?.*$/g, '');
  const bytes = readFileSync(file);
  const pageBytes = bytes.readUInt16BE(16);
  const inside = bytes.indexOf('~'.repeat(pageBytes - 4));
  bytes.writeUInt32BE(0x7fffffff, inside - (inside % pageBytes));
  writeFileSync(file, bytes);
  expect(await run()).toMatchObject({ isMatched: false, findings: { 'unit-failed': 1 } });
  expect(await (await request('bob', 'datasets/ID/display', rows.reads.id)).text()).toBe('ACGT\n');
});

it('reads a file again that was repaired, edited behind a link, or lost on this node', async () => {
  const { galaxy, rows, node, run, request, accountOf } = await openScene();
  const linked = galaxy.writeFile('lab/reads', 'ACGT\n');
  await galaxy.update('dataset', rows.reads.dataset, { external_filename: linked });
  galaxy.writeDatasetFile(rows.figure.dataset, 'the fig');
  expect(await run()).toMatchObject({ isMatched: true, findings: { 'file-size-differs': 1 } });
  galaxy.writeDatasetFile(rows.figure.dataset, PAPER_CONTENT);
  galaxy.writeFile('lab/reads', 'TTTT\n');
  expect((await run()).findings).not.toHaveProperty('file-size-differs');
  const readFigure = async () => (await request('ada', 'datasets/ID/display', rows.figure.id)).text();
  expect(await readFigure()).toBe(PAPER_CONTENT);
  expect(await (await request('bob', 'datasets/ID/display', rows.reads.id)).text()).toBe('TTTT\n');

  const { log, blobs } = node.parts;
  const datasets = [...(await log.view((await accountOf('ada')) as string)).list('dataset')];
  const blob = datasets.find(({ name }) => name === 'Figure')?.content?.files[0]?.blob as string;
  await blobs.quarantine(blob, 'a test');
  expect([blobs.has(blob), (await run()).isMatched, await readFigure()]).toEqual([false, true, PAPER_CONTENT]);

  await blobs.quarantine(blob, 'a test');
  const file = galaxy.getDatasetPath(rows.figure.dataset);
  renameSync(file, `${file}.away`);
  expect(await run({ finish: true })).toMatchObject({
    isFinished: false,
    findings: { 'dataset-file-missing': 1, 'comparison-failed': 1 },
  });
});

it('needs consent to open a closed server to anybody who registers, and keeps the data of a merged user', async () => {
  const { galaxy, rows, node, run, request, accountOf } = await openScene({ settings: { require_login: true } });
  const { accounts, log } = node.parts;
  const { account } = await accounts.signUp({ email: 'own@example.org', username: 'own', password: 'long enough' });
  expect((await run({ mode: 'dry-run' })).problems).toEqual([expect.stringContaining('--accept-open-registration')]);
  await expect(run()).rejects.toMatchObject({ code: 'import/open-registration' });
  expect(await accountOf('bob')).toBeUndefined();
  const mapping = galaxy.writeFile('mapping.yml', `users: {${rows.ada.id}: {merge: own, verified: true}}`);
  expect(await run({ mapping, acceptOpenRegistration: true })).toMatchObject({ isMatched: true });
  const listKept = async () => [...(await log.view(account)).list('dataset')].filter(({ deleted }) => !deleted);
  const before = (await listKept()).length;

  Object.assign(accounts.admission, { rules: { ...accounts.admission.rules, allowRegistration: false } });
  await galaxy.update('galaxy_user', rows.ada.id, { deleted: true, purged: true });
  expect(await run()).toMatchObject({ isMatched: true, findings: { 'user-purged': 1 } });
  expect([before > 0, (await listKept()).length]).toEqual([true, before]);
  expect((await request('bob', 'datasets/ID/display', rows.figure.id)).ok).toBe(false);
});

it('keeps the accounts of a member local-only until they are released', async () => {
  const { path, node, ask, run, accountOf } = await openScene();
  const coordinator = await startCoordinator(join(path, 'coordinator'));
  onTestFinished(() => coordinator.stop());
  await ask('join', { line: (await coordinator.invite({ name: 'Uppsala' })).line });
  const dry = await run({ mode: 'dry-run' });
  expect(dry.text.join('\n')).toContain('can open 1 published item');
  const { prototype } = SignedDataPlacementRules;
  const [room, issue] = [vi.spyOn(prototype, 'countRoomForAccounts'), vi.spyOn(prototype, 'issueAll')];
  onTestFinished(() => void vi.restoreAllMocks());
  room.mockReturnValueOnce(1);
  await expect(run()).rejects.toMatchObject({ code: 'import/too-many-accounts' });
  // Another signer's rule does not replace the import's own.
  const lines: ImportReportLine[] = JSON.parse(readFileSync(dry.report.json, 'utf8')).lines;
  const account = lines.find(({ type }) => type === 'user')?.account as string;
  const known = room.mock.contexts[0] as SignedDataPlacementRules;
  await known.issue(await NodeKey.generate(), { account, isLocalOnly: false }, 1);
  issue.mockClear();
  expect(await run()).toMatchObject({ isMatched: true });
  expect(issue.mock.calls.map(([, rules]) => rules.length)).toEqual([2]);
  expect(room.mock.results.at(-1)?.value).toBeGreaterThan(140_000);
  await expect(ask('import-release')).rejects.toMatchObject({ code: 'import/unfinished' });
  await expect(ask('drain')).rejects.toMatchObject({ code: 'import/unfinished' });
  expect(await run({ finish: true })).toMatchObject({ isFinished: true });
  const isLocalOnly = async (login: string) => (await ask('user-local-only', { login })).localOnly;
  expect([await isLocalOnly('ada'), await isLocalOnly('bob')]).toEqual([true, true]);
  const countHolders = async (name: string) => {
    const view = await node.parts.log.view((await accountOf(name)) as string);
    const [dataset] = view.list('dataset');
    return dataset && (await node.parts.replication.durability(view, dataset)).holders.length;
  };
  expect([await countHolders('ada'), await countHolders('bob')]).toEqual([0, 0]);

  await ask('user-local-only', { login: 'bob', localOnly: true });
  expect(await ask('import-release')).toMatchObject({ released: 1, kept: 1 });
  expect([await isLocalOnly('ada'), await isLocalOnly('bob')]).toEqual([false, true]);
  await eventually('the repository has the released file', async () => (await countHolders('ada')) === 1);
  expect(await countHolders('bob')).toBe(0);
});

it('leaves an adopted file as it is while a job reads it, it is replicated, and its blob is deleted', async () => {
  const tool = `<tool id="append" name="Append" version="1"><command>cp '$input' own; echo end >> own; cat own > '$out'</command>
    <inputs><param name="input" type="data" format="data"/></inputs><outputs><data name="out" format="txt"/></outputs></tool>`;
  const { path, galaxy, rows, node, ask, run, request, accountOf } = await openScene({}, tool);
  const content = 'a line of an adopted file\n'.repeat(4000);
  const item = await galaxy.addDataset(rows.own, { name: 'Large', content, owner: rows.bob.id });
  const file = galaxy.getDatasetPath(item.dataset);
  chmodSync(file, 0o664);
  const describeFile = () => {
    const { ino, mode, uid, gid, mtimeMs } = statSync(file);
    return { ino, mode, uid, gid, mtimeMs, isIntact: readFileSync(file, 'utf8') === content };
  };
  const before = describeFile();
  const { isFinished, files } = await run({ inPlace: true, finish: true });
  // A file system that can clone needs no link.
  expect([isFinished, files.adoptedBytes + files.clonedBytes]).toEqual([true, content.length]);

  const { log, blobs, replication } = node.parts;
  const bob = (await accountOf('bob')) as string;
  const findDataset = async (name: RegExp) =>
    [...(await log.view(bob)).list('dataset')].find((one) => name.test(one.name)) as DatasetRecord;
  const send = (method: string, route: string, body: object) =>
    fetch(`${node.describe().url}/api/${route}`, {
      method,
      headers: { 'x-api-key': OLD_API_KEYS.bob, 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });
  const large = await findDataset(/^Large$/);
  const inputs = { input: { src: 'hda', id: large.id } };
  expect((await send('POST', 'tools', { tool_id: 'append', history_id: large.history, inputs })).status).toBe(200);
  const { id } = await findDataset(/^Append/);
  const readState = async () => ((await (await request('bob', `datasets/${id}`)).json()) as { state: string }).state;
  await eventually('the job has ended', async () => /^(ok|error)$/.test(await readState()));
  expect(await (await request('bob', `datasets/${id}/display`)).text()).toBe(`${content}end\n`);
  expect(describeFile()).toEqual(before);

  const coordinator = await startCoordinator(join(path, 'coordinator'));
  onTestFinished(() => coordinator.stop());
  await ask('join', { line: (await coordinator.invite({ name: 'Uppsala' })).line });
  const blob = large.content?.files[0]?.blob as string;
  await eventually(
    'the repository has the file',
    async () => (await replication.durability(await log.view(bob), large)).holders.length > 0,
  );
  expect(describeFile()).toEqual(before);

  expect((await send('DELETE', `histories/${large.history}/contents/${large.id}`, { purge: true })).ok).toBe(true);
  expect((await findDataset(/^Large$/)).purged).toBe(true);
  // The collector makes this call once the grace period has passed.
  await eventually('the blob is deleted', () => blobs.remove(blob, async () => true));
  expect([describeFile(), statSync(file).nlink]).toEqual([before, 1]);
});
