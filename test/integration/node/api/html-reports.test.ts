/** Tests which HTML datasets may run scripts, and that only a browser's page differs from the stored file. */
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { NODE_OPTIONS } from '../../../../node/options.js';
import { mayOutputRunScripts } from '../../../../node/toolbox/html-reports.js';
import type { Tool, Toolbox } from '../../../../node/toolbox/tool.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { findReportAddress, IN_FRAME } from '../../../support/report-tool.js';

/** Longer than a preview, with two-byte characters at every position where the file may be split. */
const BODY = `<html><script>draw()</script>${'ü'.repeat(300_000)} ${'ü'.repeat(300_000)}</html>`;
const REPORT = `<!DOCTYPE html>${BODY}`;

let toolbox: Toolbox;
let api: TestApi;
let users = 0;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
  api = await openTestApi({}, createDatatypes(), toolbox);
});

afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

async function signUp() {
  const user = await api.user(`ana${users++}`);
  const history = (await user.post('/api/histories', { name: 'reports' })).body.id;
  const browser = api.browser();
  browser.cookies.set('galaxysession', api.core.accounts.sessions.issue(user.account).token);
  const runsScripts = async (id: string) => {
    const { status, headers, text } = await browser.get(`/datasets/${id}/display/?preview=True`, IN_FRAME);
    const isAllowed = String(headers['content-security-policy']).includes('sandbox allow-scripts');
    expect([status, text.includes('download it</a>'), text.includes('draw()')]).toEqual([200, !isAllowed, isAllowed]);
    return isAllowed;
  };
  const copy = async (content: string) =>
    (await user.post(`/api/histories/${history}/contents`, { source: 'hda', content })).body.id;
  return { user, history, browser, runsScripts, copy };
}

/** Finishes a job whose outputs `report_html` and `out1` both have the type html, as a workflow can arrange. */
async function runTool({ account }: TestUser, history: string, tool = 'fastp') {
  const outputs = ['report_html', 'out1'].map((name) => ({ name, label: name, extension: 'html', hidden: false }));
  const [submitted] = await api.jobs.submit(account, [
    { history, tool, toolVersion: '0.23.2', state: {}, inputs: {}, outputs },
  ]);
  await api.jobs.finish(account, submitted?.job ?? '', { report_html: REPORT, out1: REPORT });
  return { report: submitted?.outputs.report_html ?? '', reads: submitted?.outputs.out1 ?? '' };
}

it('allows scripts in the report of a listed tool, and in its copies in any account', async () => {
  const [ana, bob] = [await signUp(), await signUp()];
  const { report } = await runTool(ana.user, ana.history);
  await ana.user.put(`/api/histories/${ana.history}/publish`);
  expect(await ana.runsScripts(report)).toBe(true);
  expect(await ana.runsScripts(await ana.copy(report))).toBe(true);
  expect(await bob.runsScripts(report)).toBe(true);
  expect(await bob.runsScripts(await bob.copy(await bob.copy(report)))).toBe(true);
});

it('blocks uploads, other tools, other outputs and imported archives', async () => {
  const { user, history, runsScripts, copy } = await signUp();
  const { report, reads } = await runTool(user, history);
  const path = `/api/histories/${history}/prepare_store_download`;
  const { storage_request_id: id } = JSON.parse((await user.post(path, { model_store_format: 'tgz' })).text);
  const url = `/api/short_term_storage/${id}`;
  const archive = await api.server.app.inject({ url, headers: { 'x-api-key': user.key } });
  const store_content_uri = `base64://${archive.rawPayload.toString('base64')}`;
  const [imported] = (await user.post(`/api/histories/${history}/contents_from_store`, { store_content_uri })).body;
  const { creating_job: job } = (await user.get(`/api/datasets/${imported?.id}`)).body;
  expect([imported?.name, (await user.get(`/api/jobs/${job}`)).body]).toMatchObject([
    'report_html',
    { tool_id: 'fastp' },
  ]);

  const uploaded = (await user.paste(history, REPORT, { file_type: 'html' })).body.outputs[0].id;
  const other = (await runTool(user, history, 'double')).report;
  for (const blocked of [imported?.id ?? '', uploaded, other, reads])
    expect([await runsScripts(blocked), await runsScripts(await copy(blocked))]).toEqual([false, false]);
  expect(await runsScripts(report)).toBe(true);
});

it('changes only the page that a browser opens, and lets it reach no host', async () => {
  const { user, history, browser } = await signUp();
  const path = `/api/datasets/${(await runTool(user, history)).report}/display`;
  for (const headers of [IN_FRAME, { 'sec-fetch-dest': 'document' }, { 'upgrade-insecure-requests': '1' }]) {
    const page = await browser.get(`${path}?preview=true`, headers);
    expect([page.text.startsWith('<!DOCTYPE html><script>'), page.text.endsWith(BODY)]).toEqual([true, true]);
    expect(Number(page.headers['content-length'])).toBe(Buffer.byteLength(page.text));
    expect(page.headers['content-security-policy']).not.toMatch(/allow-same-origin|http|\*|-src[^;]*'self'/);
  }
  for (const { text, headers } of [
    await user.get(path, IN_FRAME),
    await browser.get(path, { 'sec-fetch-dest': 'empty' }),
    await browser.get(`${path}?to_ext=html`, IN_FRAME),
    await browser.get(`${path}?framed=true`, IN_FRAME),
  ])
    expect([text === REPORT, headers['content-security-policy']]).toEqual([true, expect.stringMatching(/^sandbox;/)]);
});

/** Stores a tool's report with extra files, and opens it as its owner. */
async function openWithFiles(tool: string, html = '<html><img src="plot.png"></html>') {
  const owner = await signUp();
  const { user, history, browser } = owner;
  const store = async (role: string, path: string, text: string) => {
    const { blob, size } = await api.core.blobs.put(Readable.from([Buffer.from(text)]));
    return { role, path, blob, size };
  };
  const files = [await store('primary', '', html), await store('extra', 'draw.js', 'draw()')];
  const outputs = [{ name: 'report_html', label: 'report', extension: 'html', hidden: false }];
  const [job] = await api.jobs.submit(user.account, [
    { history, tool, toolVersion: '0.23.2', state: {}, inputs: {}, outputs },
  ]);
  await api.jobs.finish(user.account, job?.job ?? '', { report_html: html }, undefined, { report_html: { files } });
  const id = job?.outputs.report_html ?? '';
  const page = await browser.get(`/datasets/${id}/display`, IN_FRAME);
  const read = (file: string, headers = {}) => api.browser().get(findReportAddress(page.text) + file, headers);
  return { ...owner, id, page, read };
}

it("gives a file a script's type only in an allowed report, and never for the node's own pages", async () => {
  const [allowed, other] = [await openWithFiles('fastp'), await openWithFiles('double')];
  const responses = [
    await allowed.read('draw.js', { 'sec-fetch-site': 'cross-site' }),
    await allowed.read('draw.js', { 'sec-fetch-site': 'same-origin' }),
    await other.read('draw.js', { 'sec-fetch-site': 'cross-site' }),
  ];
  expect(responses.map(({ text, headers }) => `${text} ${headers['content-type']}`.split(';')[0])).toEqual([
    'draw() text/javascript',
    'draw() text/plain',
    'draw() text/plain',
  ]);
});

it('gives scripts the stored bytes of a report with extra files, and a browser its page if no policy can name the host', async () => {
  const { user, browser, id, read } = await openWithFiles('fastp', REPORT);
  const path = `/api/datasets/${id}/display`;
  for (const { text } of [await user.get(path, IN_FRAME), await browser.get(path), await read(`galaxy_${id}.html`)])
    expect(text === REPORT).toBe(true);
  expect((await browser.get(path, { ...IN_FRAME, host: '[::1]:8080' })).text.endsWith(BODY)).toBe(true);
});

it.each([
  ['<img src="plot.png"><link rel=stylesheet href="a.css"><a href="https://example.org">', false],
  ['<img src="https://example.org/plot.png">', true],
  ['<link rel=stylesheet href="/static/a.css">', true],
  ['<script src="draw.js"></script>', true],
])('warns about %s in a page with extra files only if it is blocked', async (html, isWarned) => {
  expect((await openWithFiles('double', `<html>${html}`)).page.text.includes('may be missing')).toBe(isWarned);
});

it.each<[string, (report: Awaited<ReturnType<typeof openWithFiles>>) => Promise<unknown>]>([
  ['signs out', ({ browser }) => browser.get(`/user/logout?session_csrf_token=${readCsrfToken(browser)}`)],
  ['purges the dataset', ({ user, history, id }) => user.delete(`/api/histories/${history}/contents/${id}?purge=true`)],
])("ends a report's address when its reader %s", async (_, act) => {
  const report = await openWithFiles('fastp');
  expect((await report.read('draw.js')).text).toBe('draw()');
  await act(report);
  expect([403, 404]).toContain((await report.read('draw.js')).status);
});

function readCsrfToken({ cookies }: ReturnType<TestApi['browser']>): string | undefined {
  return api.core.accounts.sessions.open(cookies.get('galaxysession') ?? '')?.csrf;
}

const SHED = 'toolshed.g2.bx.psu.edu/repos';

it.each<[string, string, Partial<Tool> | undefined, boolean]>([
  [`${SHED}/iuc/fastp/fastp/1.0.1`, 'report_html', {}, true],
  [`${SHED}/iuc/multiqc/multiqc/1.27`, 'html_report', undefined, true],
  [`${SHED}/iuc/multiqc/multiqc/1.27`, 'log', undefined, false],
  [`${SHED}/stranger/fastp/fastp/1.0.1`, 'report_html', {}, false],
  [`${SHED}/iuc/fastp/fastp_2/1.0.1`, 'report_html', {}, false],
  ['shed.example.org/repos/iuc/fastp/fastp/1.0.1', 'report_html', {}, false],
  ['multiqc', 'report_html', { confine: 'sandbox' }, false],
  ['multiqc', 'report_html', { id: `${SHED}/stranger/multiqc/multiqc/1` }, false],
])('decides by default on %s, output %s, installed as %j', (id, output, installed, isAllowed) => {
  const fastp = toolbox.tool('fastp') as Tool;
  const tool = () => installed && { ...fastp, outputs: fastp.outputs, id, ...installed };
  const allowed = NODE_OPTIONS['tools.htmlScripts'].default;
  expect(mayOutputRunScripts({ tool }, allowed, { tool: id, toolVersion: '1', output })).toBe(isAllowed);
});
