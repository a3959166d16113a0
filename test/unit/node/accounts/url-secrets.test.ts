/** Tests that the secrets of URLs reach no database in clear, and that every node of a network can use them. */

import { gunzipSync } from 'node:zlib';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { prepareAnonymousDataCopy } from '../../../../node/accounts/anonymous-data-copy.js';
import { SecretCipher } from '../../../../node/accounts/auth/api-keys.js';
import { ApiKeyEncryptionKeys } from '../../../../node/accounts/auth/key-ring.js';
import type { NewNotification } from '../../../../node/accounts/notifications/notifications.js';
import { ClearSecretNotifier } from '../../../../node/accounts/url-secrets/notices.js';
import { hasUnsharedKey, UrlSecrets } from '../../../../node/accounts/url-secrets/url-secrets.js';
import { withholdJobText } from '../../../../node/data/provenance/job-references.js';
import { withoutSourceSecrets } from '../../../../node/data/sharing/url-secrets.js';
import { resolveUpload, truncateUrlForMessage } from '../../../../node/jobs/upload/plan.js';
import { resolveDownloadUrl } from '../../../../node/remote/zip-member.js';
import type { WorkflowDefinition } from '../../../../node/workflows/definition.js';
import { parseGaWorkflow } from '../../../../node/workflows/ga.js';
import {
  buildWorkflowVersionDrafts,
  listWorkflowVersions,
  loadWorkflowDefinition,
} from '../../../../node/workflows/versions.js';
import { withholdWorkflowLinks } from '../../../../node/workflows/withheld-links.js';
import { datasetContentSchema } from '../../../../protocol/account/content.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type { JobRecord } from '../../../../protocol/account/records.js';
import { hasUrlSecret } from '../../../../protocol/account/url-secrets.js';
import { ACCOUNT_LOG_DB_NAMESPACE_SET, parseSegmentKey } from '../../../../protocol/log/namespaces.js';
import { viewToCanonicalJson } from '../../../../protocol/log/view.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { planForm } from '../../../fixtures/node/api/upload-plans.js';
import {
  ACCOUNT,
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  type TestLog,
} from '../../../fixtures/protocol/log/fixture.js';

const SIGNED = 'https://data.example.org/reads.fastq?X-Amz-Signature=TOPSECRET';
const PLAIN = 'https://data.example.org/reads.fastq';
const id = (number: number) => number.toString(16).padStart(16, '0');
const [DATASET, JOB, RUN, VERSION, LANDING, OTHER] = [id(1), id(2), id(3), id(4), id(5), id(6)];

afterEach(removeTestLogs);

async function openNode(node: string, isMember: boolean) {
  const own = new SecretCipher(Buffer.alloc(32, node), { random });
  const keyRing = new ApiKeyEncryptionKeys(own, { random });
  const join = () => keyRing.use('ab'.repeat(32));
  if (isMember) join();
  const secrets = new UrlSecrets({ own, keyRing, random });
  return { ...(await openTestLog({ node, secrets })), secrets, join };
}

async function replicate(from: TestLog, to: TestLog): Promise<void> {
  for (const text of Object.keys(await from.log.vector(ACCOUNT))) {
    const key = parseSegmentKey(text);
    const batch = key && (await from.log.read(key, 1, 10_000_000));
    if (batch) await to.log.receive(batch);
  }
}

async function readDatabase({ store }: TestLog): Promise<string> {
  let text = '';
  for (const ns of ACCOUNT_LOG_DB_NAMESPACE_SET)
    for await (const [, row] of store.iterate(ns)) text += Buffer.from(row);
  return text;
}

const withPayload = (draft: DraftLogEntry, more: DraftLogEntry['payload']) => ({
  ...draft,
  payload: { ...draft.payload, ...more },
});
const downloaded = (uri: string) =>
  datasetCreated(DATASET, 1, { content: { ...singleFileContent('b'), origin: { uri } } });
const originOf = async ({ log }: TestLog, account = ACCOUNT) =>
  [...(await log.view(account)).list('dataset')][0]?.content?.origin?.uri ?? '';
const NEEDS = [{ need: { kind: 'tool', id: 'cat', version: '1' }, steps: [1] }];
const EVERY_KIND: DraftLogEntry[] = [
  historyCreated(),
  downloaded(SIGNED.padEnd(1024, 'x')),
  withPayload(jobSubmitted(JOB, id(9)), { params: { group: [{ link: `${'😀'.repeat(9000)} ${SIGNED}` }] } }),
  jobEnded(JOB, {
    commandLine: "curl 'https://ada:TOPSECRET__at__data.example.org/a'",
    stderr: `${SIGNED}: 403`,
    outputs: { out: { ...singleFileContent('c'), info: SIGNED, origin: { uri: SIGNED } } },
  }),
  { type: 'tool_request.created', payload: { id: id(7), history: HISTORY, createdAt: 1, request: { link: SIGNED } } },
  { type: 'workflow.created', payload: { id: id(8), createdAt: 1, name: 'w', source: SIGNED } },
  {
    type: 'invocation.created',
    payload: {
      ...{ id: RUN, createdAt: 1, workflow: id(8), version: VERSION, history: HISTORY, needs: NEEDS },
      inputs: { 0: { kind: 'value', value: SIGNED } },
    },
  },
  {
    type: 'landing.claimed',
    payload: {
      ...{ id: LANDING, uuid: '7d444840-9dc0-41d1-b245-5ffdce74fad2', claimedAt: 1, runs: 'tool', target: 'fetch' },
      state: { files: [{ src: 'url', url: PLAIN, headers: { Authorization: 'TOPSECRET' } }] },
    },
  },
];

describe('recognising secrets', () => {
  it.each([
    [SIGNED, true],
    ['ftp://ada:word@example.org/a', true],
    ['https://example.org/my file?token', true],
    ['https://example.org/a?download=1&token=x', true],
    ['https://example.org/a?download=1', false],
    ['https://example.org/ada@example.org', false],
    ['gxfiles://lab/why?.txt', false],
    ['Why? See https://example.org', false],
  ])('%s: %s', (text, isSecret) => expect(hasUrlSecret(text)).toBe(isSecret));

  it('gives other readers no URL to fetch, because it names another file without its query', () => {
    const content = datasetContentSchema.parse({ ...singleFileContent('b'), origin: { uri: SIGNED } });
    expect(withoutSourceSecrets(content).origin).toEqual({ bareUri: PLAIN });
  });

  it.each(['#access_token=SECRET', '#state=1&id_token=SECRET', ';jsessionid=SECRET'])('withholds %s', (ending) => {
    const content = datasetContentSchema.parse({ ...singleFileContent('b'), origin: { uri: PLAIN + ending } });
    expect(withoutSourceSecrets(content).origin).toEqual({ bareUri: PLAIN });
    expect(planForm({ 'files_0|url_paste': PLAIN + ending })).toMatchObject([{ name: PLAIN }]);
  });

  it.each([
    ["https://example.org/5'UTR.txt?token=SECRET", 'withheld-link:example.org/5'],
    ['https://example.org/my file.txt?token=SECRET', 'withheld-link:example.org/my'],
    ["curl 'https://example.org/5'UTR.txt?token=SECRET' -s", "curl 'withheld-link:example.org/5' -s"],
    ['https://ada:word@example.org/my file.txt?token=SECRET', 'withheld-link:example.org/my'],
    ["curl 'https://example.org/my file.txt?token=SECRET' -s", "curl 'withheld-link:example.org/my' -s"],
    ['https://example.org/my file.txt?id=1', 'https://example.org/my file.txt?id=1'],
  ])('shows the readers of a workflow %s as %s', (link, shown) => {
    const definition = { steps: [{ state: { link }, rest: {} }] } as unknown as WorkflowDefinition;
    expect(withholdWorkflowLinks(definition).steps[0]?.state).toEqual({ link: shown });
  });

  it('leaves a public query in a default name', () => {
    const url = 'https://example.org/a?download=1';
    expect(planForm({ 'files_0|url_paste': url })).toMatchObject([{ name: url }]);
  });

  it('names pasted URLs with the queries that select data, and without those that may hold a token', () => {
    const site = 'https://example.org/get';
    const kept = ['?db=nuccore&id=NC_001416', '?db=nuccore&id=NC_001422', '?accession=GCF_000001405_GRCh38'];
    const cut = ['?id=NC_001416&api_key=x', '?id=NC_001416_0123456789abcdef', `?${'a=1&'.repeat(300)}sig=x`];
    const pasted = [...kept, ...cut].map((query) => site + query).join('\n');
    const names = planForm({ 'files_0|url_paste': pasted }).map(({ name }) => name);
    expect(names).toEqual([...kept, ' (4)', ' (5)', ''].map((ending) => site + ending));
  });

  it('withholds short secrets from the name of a pasted URL', () => {
    const site = 'https://example.org/get';
    const nameOf = (query: string) => planForm({ 'files_0|url_paste': site + query })[0]?.name;
    for (const query of [
      '?pw=hunter2',
      '?pin=483920',
      '?otp=1',
      '?sid=a81f03c2d9',
      '?hash=3fa9c1d27b10',
      '?id=1&t=Ab3dE9xQ',
      '?a81f03c2d9',
      '?ssid=Ab3dE9xQk2Lm',
      '?share_id=Ab3dE9xQk2Lm',
      '?u=ada&p=hunter2',
      '?dl=1#token=abc123',
    ])
      expect(nameOf(query)).toBe(site);
    for (const query of [
      '?sample=A&lane=2',
      '?sample=H3K27me3',
      '?rsid=rs429358&mapping=1',
      '?id=A0A024R161&rettype=gbwithparts',
      '?q=SRR1234567',
    ])
      expect(nameOf(query)).toBe(site + query);
  });

  it('keeps them out of names and messages', async () => {
    const pasted = SIGNED.replace('//', '//ada:TOPSECRET@');
    const [item] = planForm({ 'files_0|url_paste': pasted });
    const options = { 'uploads.privateHosts': [], 'uploads.fileSources': [] };
    const items = await resolveUpload(
      { datatypes: { get: () => undefined }, options, identity: { name: 'n', peerId: 'p' } },
      item ? [item, { ...item, name: SIGNED.slice(SIGNED.lastIndexOf('/') + 1) }] : [],
      { requireFileSourceAccess: () => {}, claimFile: () => Promise.reject(new Error('there is no file')) },
    );
    expect(items.map(({ name, createdFrom }) => [name, createdFrom])).toEqual([
      [PLAIN, PLAIN],
      ['reads.fastq', 'reads.fastq'],
    ]);
    expect(truncateUrlForMessage(pasted)).toBe(PLAIN);
  });

  it.each([
    [['efetch.fcgi?id=1', 'efetch.fcgi?id=2'], undefined],
    [['get?mark=H3K27me3', 'get?mark=H3K36me3'], undefined],
    [['https://example.org/a?accession=GCF_000001405.40', 'https://example.org/a?download=1'], undefined],
    [
      ['a?token=x', 'a?t=0123456789abcdef', 'b?id=1&sig=x', 'b'],
      ['a', 'a (2)', 'b (3)', 'b'],
    ],
  ])('keeps the given names %j distinct, and unchanged unless they hold a token', async (names, expected) => {
    const planned = names.flatMap((name) => {
      const url = new URL(name, 'https://example.org').href;
      return planForm({ 'files_0|url_paste': url, 'files_0|NAME': name });
    });
    const options = { 'uploads.privateHosts': [], 'uploads.fileSources': [] };
    const items = await resolveUpload(
      { datatypes: { get: () => undefined }, options, identity: { name: 'n', peerId: 'p' } },
      planned.map((item) => ({ ...item, place: { collection: 'list', around: [], isNamed: true } })),
      { requireFileSourceAccess: () => {}, claimFile: () => Promise.reject(new Error('there is no file')) },
    );
    expect(items.map(({ name }) => name)).toEqual(expected ?? names);
    expect(items.flatMap(({ place }) => place?.identifiers)).toEqual(expected ?? names);
  });

  it('gives other readers no complete log of a job that was given one', () => {
    const outcome = { stdout: '', stderr: '', stdoutBlob: { blob: 'b', size: 1 } };
    const logOf = (address: string) =>
      withholdJobText({ tool: 'get', params: { address }, outcome } as unknown as JobRecord, true).outcome?.stdoutBlob;
    expect([logOf(PLAIN), logOf(SIGNED)]).toEqual([outcome.stdoutBlob, undefined]);
  });
});

describe('sealing', () => {
  it('stores no secret in clear, and shows every record as it was written, also on another member', async () => {
    const [home, holder, unsealed] = [await openNode('a', true), await openNode('b', true), await openTestLog()];
    await home.log.append(ACCOUNT, () => EVERY_KIND);
    await unsealed.log.append(ACCOUNT, () => EVERY_KIND);
    await replicate(home, holder);
    const recordsOf = async ({ log }: TestLog) => ({
      ...JSON.parse(viewToCanonicalJson(await log.view(ACCOUNT))),
      secret: {},
    });
    expect(await readDatabase(unsealed)).toContain('TOPSECRET');
    for (const node of [home, holder]) {
      expect(await readDatabase(node)).not.toContain('TOPSECRET');
      expect(await recordsOf(node)).toEqual(await recordsOf(unsealed));
    }
  });

  it('gives a node that cannot open them nothing to download, and makes its work wait', async () => {
    const [home, older] = [await openNode('a', true), await openTestLog({ node: 'b' })];
    await home.log.append(ACCOUNT, () => EVERY_KIND);
    await home.log.append(ACCOUNT, (): DraftLogEntry[] => [
      { type: 'job.pinned', payload: { id: JOB, references: [] } },
      { type: 'invocation.pinned', payload: { id: RUN, needs: NEEDS } },
    ]);
    await replicate(home, older);
    const view = await older.log.view(ACCOUNT);
    expect(resolveDownloadUrl(await originOf(older))).toBeUndefined();
    expect(JSON.stringify(view.get('landing', LANDING))).not.toContain('https://');
    expect(view.get('job', JOB)?.references).toMatchObject([{ key: 'key of a sealed URL' }]);
    expect(view.get('invocation', RUN)?.needs?.[0]).toMatchObject({ need: { id: /sealed/ }, steps: [0, 1] });
  });

  it.each(['at the join', 'with the next entry'])('shares the key of a standalone node %s', async (when) => {
    const [first, member] = [await openNode('a', false), await openNode('b', true)];
    await first.log.append(ACCOUNT, () => [downloaded(SIGNED)]);
    await replicate(first, member);
    expect(await originOf(member)).toMatch(/^sealed:/);
    first.join();
    expect(await hasUnsharedKey(first.store, ACCOUNT)).toBe(true);
    await first.log.append(ACCOUNT, (view) =>
      when === 'at the join' ? first.secrets.buildSharedKeyDrafts(view) : [historyCreated()],
    );
    await replicate(first, member);
    expect([await originOf(first), await originOf(member)]).toEqual([SIGNED, SIGNED]);
    expect(await hasUnsharedKey(first.store, ACCOUNT)).toBe(false);
  });

  it("does not open a placeholder in another account, unless an anonymous user's data moves there", async () => {
    const node = await openNode('a', false);
    await node.log.append(ACCOUNT, () => [historyCreated(), downloaded(SIGNED)]);
    const placeholder = node.secrets.placeholderOf(ACCOUNT, SIGNED);
    await node.log.append(id(99), () => [downloaded(placeholder), ...EVERY_KIND.slice(2)]);
    await node.log.append(OTHER, await prepareAnonymousDataCopy(node.log, ACCOUNT, OTHER, node.secrets));
    expect([await originOf(node, id(99)), await originOf(node, OTHER)]).toEqual([placeholder, SIGNED]);
  });

  it("seals a workflow's default file", async () => {
    const node = await openNode('a', true);
    const tool_state = JSON.stringify({ default: { class: 'File', location: SIGNED } });
    const definition = parseGaWorkflow({ name: 'w', steps: { 0: { id: 0, type: 'data_input', tool_state } } });
    const drafts = buildWorkflowVersionDrafts({ id: VERSION, workflow: id(8), createdAt: 1 }, definition);
    const { entries, view } = await node.log.append(ACCOUNT, () => drafts);
    const stored = gunzipSync(Buffer.from(entries.map(({ payload }) => payload.definition ?? '').join(''), 'base64'));
    expect(String(stored)).toContain('data.example.org');
    expect(String(stored)).not.toContain('TOPSECRET');
    expect(loadWorkflowDefinition(view, VERSION).steps[0]?.state.default).toEqual({ class: 'File', location: SIGNED });
  });

  describe('a workflow that 0.3.0 saved with a placeholder', () => {
    const buildVersion = (version: string, file: object) => {
      const tool_state = JSON.stringify({ default: { class: 'File', ...file } });
      const definition = parseGaWorkflow({ name: 'w', steps: { 0: { id: 0, type: 'data_input', tool_state } } });
      return buildWorkflowVersionDrafts({ id: version, workflow: id(8), createdAt: 1 }, definition);
    };

    /** Saves a default file that uses the owner's placeholder, and returns it as it is then read. */
    async function save(account: string, fileOf: (placeholder: string) => object, isOlder = true) {
      const { log, secrets } = await openNode('a', true);
      await log.append(ACCOUNT, () => buildVersion(VERSION, { location: SIGNED }));
      await log.append(OTHER, () => buildVersion(id(10), { location: `${PLAIN}?token=other` }));
      if (isOlder) secrets.sealDrafts = (_view, drafts) => drafts;
      const { view } = await log.append(account, () =>
        buildVersion(id(9), fileOf(secrets.placeholderOf(ACCOUNT, SIGNED))),
      );
      return loadWorkflowDefinition(view, id(9)).steps[0]?.state.default;
    }

    it('is not opened for a list', async () => {
      const { log, secrets } = await openNode('a', true);
      await log.append(ACCOUNT, () => buildVersion(VERSION, { location: SIGNED }));
      secrets.sealDrafts = (_view, drafts) => drafts;
      const { view } = await log.append(ACCOUNT, () => buildVersion(id(9), { location: `sealed:${id(77)}/` }));
      const get = vi.spyOn(view, 'get');
      expect(listWorkflowVersions(view, id(8))).toHaveLength(2);
      expect(get).not.toHaveBeenCalledWith('secret', id(77));
      loadWorkflowDefinition(view, id(9));
      expect(get).toHaveBeenCalledWith('secret', id(77));
    });

    it('has its link again', async () => {
      expect(await save(ACCOUNT, (location) => ({ location }))).toMatchObject({ location: SIGNED });
    });

    it.each([true, false])('opens nothing for another user or another site (saved there: %s)', async (isOlder) => {
      expect(await save(OTHER, (location) => ({ location }), isOlder)).toMatchObject({
        location: expect.stringMatching(/^sealed:/),
      });
      const moved = await save(
        ACCOUNT,
        (key) => ({ location: 'https://other.example.org/', headers: { key } }),
        isOlder,
      );
      expect(moved).toMatchObject({ headers: { key: 'withheld-link:' } });
    });
  });

  it('seals the rows of a standalone node, and opens them after it has joined', async () => {
    const { secrets, join } = await openNode('a', false);
    const sources = [{ url: 'ftp://ada:TOPSECRET@example.org/a' }, { url: PLAIN, form: 'key=TOPSECRET' }];
    const row = { fetch: sources.map((source) => ({ source: { kind: 'url', ...source } })) };
    const stored = [row, row.fetch].map((one) => secrets.sealRow(one));
    join();
    expect(stored.join()).not.toMatch(/TOPSECRET|:\/\//);
    expect(stored.map((one) => secrets.openRow(JSON.parse(one)))).toEqual([row, row.fetch]);
  });
});

it('tells the owner of secrets that are stored in clear, once, and names only the sites', async () => {
  const [older, node] = [await openTestLog({ node: 'b' }), await openNode('a', true)];
  const created = (id: string) => ({
    type: 'account.created',
    payload: { id, email: 'ada@example.org', username: 'ada', passwordHash: '', createdAt: 1 },
  });
  await older.log.append(ACCOUNT, () => [created(ACCOUNT), ...EVERY_KIND]);
  await replicate(older, node);
  await node.log.append(OTHER, () => [created(OTHER), ...EVERY_KIND]);
  const sent: [string, NewNotification][] = [];
  const send = async (account: string, notice: NewNotification) => {
    sent.push([account, notice]);
    const payload = { ...notice, createdAt: 1, publishedAt: 1, expiresAt: null } as DraftLogEntry['payload'];
    await node.log.append(account, () => [{ type: 'notification.received', payload }]);
    return true;
  };
  const leases = { current: (account: string) => node.leases.current(account), onChange: () => () => {} };
  for (let start = 0; start < 2; start++) {
    const notifier = new ClearSecretNotifier({ ...node, leases, notifications: { send }, logger: silentLogger });
    await notifier.search(new AbortController().signal);
  }
  expect(sent.map(([account]) => account)).toEqual([ACCOUNT]);
  expect(sent[0]?.[1].content.message).toMatch(/`data\.example\.org` \(dataset: 1, upload or job: 1, .*link from/);
  expect(JSON.stringify(sent)).not.toMatch(/topsecret|ada/i);
});
