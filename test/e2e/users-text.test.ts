/**
 * Users' text does not run as script in Chromium. Each layer of the protection is tested with the others switched off.
 */

import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { unescapeActiveMarkup } from '../../node/formats/markup/inert-text.js';
import { readProjectFile } from '../fixtures/docs/markdown.js';
import { TestBrowser } from '../support/chromium.js';
import { createXssMarker, type MarkedPage, type MarkedPageViewer, writeXssMarkers } from '../support/marked-texts.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import {
  eventually,
  getTestPassword,
  promoteTestUser,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const ACTIVE_MARKUP = '[onerror], [href^="javascript:ran"], [src^="javascript:"]';
const USERNAMES = { author: 'ada', administrator: 'grace' };
const it = itWithPrograms('chromium');
const scratch = scratchFolder();
let url: string;
let ada: SimulatedUser;
let history: string;
let pages: MarkedPage[];

beforeAll(async () => {
  const folder = join(scratch.path, 'node');
  ({ url } = await startStandaloneTestNode({
    folder,
    listen: getLoopbackAddress(3, 59),
    more: ['--set', 'tools.userTools=everyone'],
  }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  ({ visitor: ada, history } = await signUpTestUser(url, 'ada'));
  const { visitor: grace } = await signUpTestUser(url, 'grace');
  await promoteTestUser(folder, 'grace');
  await grace.signIn('grace', getTestPassword('grace'));
  await eventually('the visualisations are there', async () => (await ada.api<unknown[]>('/api/plugins')).length > 0);
  pages = await writeXssMarkers(ada, grace);
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/**
 * Opens a browser as the administrator with only the given XSS protections enabled. `ran` collects the script markers
 * that executed.
 */
async function openWith(...layers: ('policy' | 'sanitizer' | 'escaping')[]) {
  const browser = await TestBrowser.open('users-text', { bypassCSP: !layers.includes('policy') });
  const { context, page } = browser;
  onTestFinished(async () => {
    await context.unrouteAll({ behavior: 'ignoreErrors' });
    // Chromium reports a marker's handler even when it is only parsed for sanitising.
    await browser.close(layers.includes('sanitizer') ? /^script-src-attr / : /^(script|img)-src/);
  });
  const ran = new Set<string>();
  await context.exposeFunction('ran', (field: string) => void (field && ran.add(field)));
  if (!layers.includes('sanitizer')) {
    // The bundle runs only the parts that it finds in this attribute.
    await context.addInitScript(`{
      const { get } = Object.getOwnPropertyDescriptor(Document.prototype, 'currentScript');
      Object.defineProperty(document, 'currentScript', { get() {
        const script = get.call(this);
        if (script?.dataset.parts) script.dataset.parts = script.dataset.parts.replace(' sanitize.js', '');
        return script;
      } });
    }`);
    // A visualisation's page loads the sanitiser by itself.
    await context.route('**/sanitize.js', (route) => route.fulfill({ contentType: 'text/javascript', body: '' }));
  }
  if (!layers.includes('escaping')) {
    await context.route(
      /\/api\/(histories|datasets|dataset_collections|workflows|pages|visualizations|libraries|folders|tools\/.*build)|\/workflow\/load_workflow/,
      async (route) => {
        const response = await route.fetch();
        if (!response.headers()['content-type']?.includes('json')) return route.fulfill({ response });
        const json = JSON.parse(await response.text(), (_, value) =>
          typeof value === 'string' ? unescapeActiveMarkup(value) : value,
        );
        return route.fulfill({ response, json });
      },
    );
  }
  await signIn(browser, 'administrator');
  return { browser, page, ran };
}

/** Signs in without the form, which would load the client a second time. */
async function signIn({ context, page }: TestBrowser, viewer: MarkedPageViewer): Promise<void> {
  await page.goto('about:blank');
  await context.clearCookies();
  const login = USERNAMES[viewer];
  const form = await (await context.request.get(`${url}/login/start`)).text();
  const data = {
    login,
    password: getTestPassword(login),
    session_csrf_token: /"session_csrf_token":"([^"]*)"/.exec(form)?.[1],
  };
  await context.request.post(`${url}/user/login`, { data, failOnStatusCode: true });
  await page.goto(`${url}/about`);
  await page.locator('#user', { hasText: login }).waitFor();
}

/** Visits the administrator's pages, then the author's. Returns the paths of those that hold active markup. */
async function visitAll(browser: TestBrowser, marked: MarkedPage[]): Promise<string[]> {
  const active: string[] = [];
  for (const viewer of ['administrator', 'author'] as const) {
    if (viewer === 'author') await signIn(browser, viewer);
    for (const one of marked.filter((candidate) => (candidate.viewer ?? 'administrator') === viewer)) {
      await visit(browser.page, one);
      if ((await browser.page.locator(ACTIVE_MARKUP).count()) > 0) active.push(one.path);
    }
  }
  return active;
}

/** Opens a page with the client's router, which is much faster than a reload, and waits for its markers. */
async function visit(page: Page, { path, clicks = [], shows }: MarkedPage): Promise<void> {
  const go = (to: string) => page.evaluate(`void Galaxy.router.push('${to}')?.catch(() => {})`);
  // Visit a neutral page first, so that the previous page's markers are not counted again.
  await go('/about');
  await page.locator('.about-galaxy').waitFor();
  await go(path);
  for (const selector of clicks) await page.locator(selector).first().click();
  for (const field of shows) await page.getByText(`M-${field}`).first().waitFor({ state: 'attached' });
  await imagesSettled(page);
}

/** Waits until the markers' `onerror` handlers would have run, by loading one more image that fails in the same way. */
async function imagesSettled(page: Page): Promise<void> {
  await page.evaluate(`new Promise((done) => Object.assign(new Image(), { onerror: () => done(), src: 'data:,' }))`);
}

async function upload(text: string, ext: string): Promise<string> {
  const { id } = await ada.paste(history, text, { ext });
  await eventually('the upload is done', async () => (await ada.dataset(id)).state === 'ok');
  return id;
}

/** Opens a table with a marker in a column's name, which the visualisation inserts as HTML without cleaning it. */
async function visitTable(page: Page): Promise<void> {
  const table = await upload(`gene,M-column<img src=x onerror=ran('column')>\nnu1,545\n`, 'csv');
  await visit(page, { path: `/visualizations/display?visualization=tabulator&dataset_id=${table}`, shows: [] });
  const column = page.frameLocator('#galaxy_visualization').frameLocator('iframe').getByText('M-column');
  await column.locator('img').evaluate((image: { decode(): Promise<void> }) => image.decode().catch(() => {}));
  // Calls of an exposed function arrive in order.
  await page.evaluate("ran('')");
}

describe('a script marker in every text field', () => {
  const HTML_FIELDS = /list_published.*Annotation|pageText|view_multiple|toolVersion/;
  const htmlFieldPages = () => pages.filter(({ path, shows }) => HTML_FIELDS.test([path, ...shows].join()));

  it('runs when all protection is off, which shows that the test can see it', async () => {
    const { browser, page, ran } = await openWith();
    await visitTable(page);
    expect([...ran]).toEqual(['column']);
    // The client cleans most HTML by itself, but not the address of a workflow's creator.
    const editor = pages.filter(({ path }) => path.startsWith('/workflows/edit'));
    expect(await visitAll(browser, editor)).toEqual([editor[0]?.path]);
  });

  it('runs on no page with the sanitiser alone', async () => {
    const { browser, page, ran } = await openWith('sanitizer');
    await visitTable(page);
    expect(await visitAll(browser, pages)).toEqual([]);
    expect([...ran]).toEqual([]);
  });

  it('runs on no page with the policy alone', async () => {
    const { browser, page, ran } = await openWith('policy');
    await visitTable(page);
    await visitAll(browser, pages);
    expect([...ran]).toEqual([]);
    expect(browser.violations).toContainEqual(expect.stringMatching(/^script-src-attr /));
  });

  it('is escaped in a library and in the form of a user’s tool', async () => {
    const escaped = (field: string) => createXssMarker(field).replace('<', '&lt;');
    const [tool] = await ada.api<{ uuid: string }[]>('/api/unprivileged_tools');
    const form = await ada.api(`/api/tools/${tool?.uuid}/build?tool_uuid=${tool?.uuid}&history_id=${history}`);
    expect(form).toMatchObject({ inputs: [{ help: escaped('fieldHelp') }] });
    const [library] = await ada.api<{ root_folder_id: string }[]>('/api/libraries');
    expect(library).toMatchObject({ description: escaped('description'), synopsis: escaped('synopsis') });
    expect(await ada.api(`/api/folders/${library?.root_folder_id}/contents`)).toMatchObject({
      folder_contents: [
        { description: escaped('folderText') },
        { name: escaped('datasetName'), message: escaped('message') },
      ],
    });
  });

  it('is escaped by the API in the fields that lists and pages render as HTML', async () => {
    const { browser, ran } = await openWith('escaping');
    await visitAll(browser, htmlFieldPages());
    expect([...ran]).toEqual([]);
  });
});

describe('the sanitiser', () => {
  const KEPT = [
    'a &lt; b &amp; c',
    '<a href="https://example.org/" class="x"><b>bold</b></a>',
    '<svg><path d="M0 0"></path></svg>',
  ];
  const CLEANED = {
    '<script>ran(1)</script><style>*{}</style><link rel=stylesheet href=/x>': '',
    '<base href=/x><meta http-equiv=refresh content=0><object data=/x></object><embed src=/x>': '',
    '<iframe name=x src=/x srcdoc="<script>ran(1)</script>"></iframe>': '<iframe></iframe>',
    '<a href=" jAva&#9;script&colon;ran(1)">x</a>': '<a>x</a>',
    '<svg onload=ran(1)><a xlink:href="javascript:ran(1)"><set/><animate attributeName=href /></a></svg>':
      '<svg><a></a></svg>',
    '<form action=/api/users method=post><input name=remove><input name=getAttribute></form>': '',
    '<button form=login formaction=/x>x</button>': '<button>x</button>',
    '<template><img src=x onerror=ran(1)></template><noscript><p title="</noscript><img onerror=ran(1)>"></p>': '',
    '<details open ontoggle=ran(1)></details>': '<details open=""></details>',
  };
  const SINKS = [
    'box.innerHTML = html',
    "box.insertAdjacentHTML('beforeend', html)",
    "box.appendChild(document.createElement('p')).outerHTML = html",
    'box.append(document.createRange().createContextualFragment(html))',
    "box = box.attachShadow({ mode: 'open' }); box.innerHTML = html",
    "box = box.appendChild(document.createElement('iframe')).contentDocument.body; box.innerHTML = html",
  ];

  it('removes active markup at every sink, and keeps the rest', async () => {
    const { page, ran } = await openWith('sanitizer', 'escaping');
    for (const sink of SINKS) {
      const results = await page.evaluate(`${JSON.stringify([...KEPT, ...Object.keys(CLEANED)])}.map((html) => {
        let box = document.body.appendChild(document.createElement('div'));
        ${sink};
        return box.innerHTML;
      })`);
      expect(results, sink).toEqual([...KEPT, ...Object.values(CLEANED)]);
    }
    const links = await page.evaluate(`{
      const [bound, assigned] = [document.createElement('a'), document.createElement('a')];
      bound.setAttribute('href', 'javascript:ran(1)');
      assigned.href = 'javascript:ran(1)';
      [bound.href, assigned.href, open('javascript:ran(1)')];
    }`);
    expect(links).toEqual(['', '', null]);
    expect([...ran]).toEqual([]);
  });

  it('keeps the form that the client uses for library downloads', async () => {
    const { page } = await openWith('policy', 'sanitizer', 'escaping');
    await visit(page, pages.find(({ shows }) => shows.includes('folderText')) as MarkedPage);
    await page.locator('th [id^=g-table-select-all]').check({ force: true });
    const [download] = await Promise.all([page.waitForEvent('download'), page.locator('#download--btn').click()]);
    expect(await download.failure()).toBeNull();
  });
});

describe('the outdated libraries of the web client', () => {
  const image = (marker: string) => `<img src=x onerror=ran('${marker}')>`;
  /** CVE-2026-0540: DOMPurify keeps such an attribute, which ends the element around it when it is parsed again. */
  const KEPT_BY_DOMPURIFY = ['noscript', 'xmp', 'noembed', 'noframes', 'iframe'].map((tag) => ({
    marker: tag,
    html: `<${tag}><p title="</${tag}>${image(tag)}"></p></${tag}>`,
  }));
  /** CVE-2020-11022: the image is only text until jQuery expands `/>`. jQuery also passes script elements to `eval`. */
  const ACTIVATED_BY_JQUERY = [
    { marker: 'style', html: `<style><style/>${image('style')}</style>` },
    { marker: 'evaluated', html: "<script>ran('evaluated')</script>" },
  ];

  /** Inserts all of that markup with the client's own jQuery, and returns the markers that ran. */
  async function insertMarkup(...layers: ('policy' | 'sanitizer')[]): Promise<string[]> {
    const { page, ran } = await openWith(...layers);
    expect(await page.evaluate('jQuery.fn.jquery')).toBe('2.2.4');
    await page.evaluate(`{
      const createBox = () => document.body.appendChild(document.createElement('div'));
      for (const { html } of ${JSON.stringify(KEPT_BY_DOMPURIFY)}) createBox().innerHTML = html;
      for (const { html } of ${JSON.stringify(ACTIVATED_BY_JQUERY)}) jQuery(createBox()).html(html);
    }`);
    await page.evaluate(`Promise.allSettled([...document.querySelectorAll('img[src=x]')].map((one) => one.decode()))`);
    await imagesSettled(page);
    // Calls of an exposed function arrive in order, so all earlier ones are recorded when this one returns.
    await page.evaluate("ran('')");
    return [...ran].sort();
  }

  it('have the versions that SECURITY.md names', async () => {
    const { page } = await openWith('policy', 'sanitizer', 'escaping');
    const versions = { Vue: 'Galaxy.router.app.$options._base.version', jQuery: 'jQuery.fn.jquery' };
    for (const [library, expression] of Object.entries(versions))
      expect(readProjectFile('SECURITY.md')).toContain(`| ${library} | ${await page.evaluate(expression)} |`);
  });

  it('run the markup of their advisories when all protection is off', async () => {
    const markers = [...KEPT_BY_DOMPURIFY, ...ACTIVATED_BY_JQUERY].map(({ marker }) => marker);
    expect(await insertMarkup()).toEqual(markers.sort());
  });

  it('run none of it with the sanitiser alone', async () => {
    expect(await insertMarkup('sanitizer')).toEqual([]);
  });

  it('run only the script that jQuery evaluates with the policy alone', async () => {
    expect(await insertMarkup('policy')).toEqual(['evaluated']);
  });
});

describe('the content of a dataset', () => {
  it('runs neither as a document nor as a script of a page', async () => {
    const { page, ran } = await openWith('policy', 'escaping');
    const script = `/api/datasets/${await upload("ran('dataset')", 'txt')}/display`;
    const frame = `<iframe srcdoc="<script src=${script}></script><script>ran('inline')</script>"></iframe>`;
    await page.evaluate(`new Promise((done) => {
      document.body.insertAdjacentHTML('beforeend', ${JSON.stringify(frame)});
      document.body.lastChild.onload = () => done();
    })`);
    const documents = {
      html: "<html><script>ran('html')</script></html>",
      svg: `<svg xmlns="http://www.w3.org/2000/svg" onload="ran('svg')"/>`,
      xml: `<?xml version="1.0"?><script xmlns="http://www.w3.org/1999/xhtml">ran('xml')</script>`,
    };
    for (const [ext, text] of Object.entries(documents))
      await page.goto(`${url}/datasets/${await upload(text, ext)}/display`);
    expect([...ran]).toEqual([]);
  });
});
