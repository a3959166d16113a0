/**
 * This folder tests Galaxy's web client by what it shows. This file opens a page and waits for its expected content;
 * the other files hold the tables of expectations, and create the items that the pages show.
 */

import type { Frame, Page, Request } from 'playwright-core';
import { EVENT_STREAM_PATH } from '../../../protocol/runtime/http/change-waits.js';
import { PAGE_WAIT_MS, TestBrowser } from '../chromium.js';
import { HANG_MS } from '../deadlines.js';
import { eventually, getTestPassword } from '../stand-alone.js';
import type { ClientRoute } from './coverage.js';
import type { WalkItems } from './published-items.js';

/** A text or pattern that a page shows. A decoded image counts as the text `[image WIDTHxHEIGHT]`. */
export type PageContent = string | RegExp;

export interface PageExpectation {
  shows: readonly PageContent[];
  /** Content that must be absent once the expected content is there. */
  lacks?: readonly PageContent[];
  /** The selector of the element that has the content. The default is the page's centre. */
  within?: string;
  /** What the user does after the page has opened. */
  act?: (page: Page) => Promise<unknown>;
  /** The page on which `act` starts, if only a control leads to the address. */
  from?: string;
  /** Whether the page is loaded by its address, as from a link elsewhere, instead of through the router. */
  isLoaded?: boolean;
  /** Whether a spinner may stay, because the headless browser lacks the viewer that the page waits for. */
  lacksViewer?: boolean;
}

/** Expectations by address. `{name}` stands for an item's id, and a list for `{ shows: list }`. */
export type PageTable = Record<string, readonly PageContent[] | PageExpectation>;

const ROUTER = `document.getElementById('app').__vue__.$router`;
/** Warnings and errors. The client gives failed and running history items the same classes. */
const ALERTS = ':is(.alert-danger, .alert-warning):not(.content-item)';
/** Without a graphics card, a single spinner keeps a core busy. */
const STOP_ANIMATIONS = `{
  const sheet = new CSSStyleSheet();
  sheet.replaceSync('*, ::before, ::after { animation: none !important; transition: none !important }');
  document.adoptedStyleSheets = [sheet];
}`;
const SPINNERS = '.loading-span, .fa-spin, .spinner-border';
/** Texts that reveal a value that the client did not expect. */
const RAW_VALUES = /\[object Object\]|\bundefined\b|\bNaN\b|Invalid Date|Request failed with status/;
/** The time after which missing content counts as a failure. Shorten it while you write expectations. */
const CONTENT_WAIT_MS = Number(process.env.GALAXY_TEST_CONTENT_MS ?? HANG_MS);

/** A script that returns what a frame shows below `selector`: its text, the values of its fields and its images. */
const readFrameScript = (selector: string) => `(() => {
  const root = document.querySelector(${JSON.stringify(selector)}) ?? document.body ?? document.documentElement;
  const visible = (query) => [...root.querySelectorAll(query)].filter((element) => element.checkVisibility());
  const images = visible('img').filter((image) => image.complete && image.naturalWidth > 0);
  return {
    text: [
      root.innerText ?? root.textContent,
      ...visible('input:not([type=checkbox], [type=radio]), textarea').map((field) => field.value),
      ...images.map((image) => '[image ' + image.naturalWidth + 'x' + image.naturalHeight + ']'),
    ].join(' '),
    alerts: visible('${ALERTS}').map((alert) => alert.innerText),
    isLoading: visible('${SPINNERS}').length > 0,
  };
})()`;

interface FrameContent {
  text: string;
  alerts: string[];
  isLoading: boolean;
}

const collapseSpace = (text: string) => text.replace(/\s+/g, ' ').trim();
const contains = (text: string, content: PageContent) =>
  typeof content === 'string' ? text.includes(content) : content.test(text);

export function listExpectations(table: PageTable): [string, PageExpectation][] {
  return Object.entries(table).map(([address, entry]) => [address, 'shows' in entry ? entry : { shows: entry }]);
}

export class ClientWalker {
  private readonly pendingRequests = new Set<Request>();

  private constructor(
    readonly browser: TestBrowser,
    private readonly url: string,
    private readonly items: WalkItems,
  ) {
    const { page } = browser;
    page.setDefaultTimeout(CONTENT_WAIT_MS);
    page.setDefaultNavigationTimeout(PAGE_WAIT_MS);
    page.on('request', (request) => {
      // An idle page always waits for a change.
      if (new URL(request.url()).pathname === EVENT_STREAM_PATH) return;
      // The end of a worker's script is not always reported.
      if (['fetch', 'xhr'].includes(request.resourceType())) this.pendingRequests.add(request);
    });
    page.on('requestfinished', (request) => this.pendingRequests.delete(request));
    page.on('requestfailed', (request) => this.pendingRequests.delete(request));
  }

  /** Opens a browser for the node or network at `url`, and signs in if `username` is given. */
  static async open(name: string, url: string, items: WalkItems, username?: string): Promise<ClientWalker> {
    const browser = await TestBrowser.open(name);
    await browser.context.addInitScript(STOP_ANIMATIONS);
    if (username !== undefined) await browser.signIn(url, username, getTestPassword(username));
    return new ClientWalker(browser, url, items);
  }

  get page(): Page {
    return this.browser.page;
  }

  /** Returns the routes of the running client, in the order in which its router tries them. */
  listRoutes(): Promise<ClientRoute[]> {
    return this.page.evaluate(`${ROUTER}.getRoutes().map(({ path, regex }) => ({ path, pattern: regex.source }))`);
  }

  /**
   * Opens a page, and waits until it shows what is expected. `name` names the screenshot.
   * @throws if content is missing, or the page has a problem
   */
  async visit(address: string, expectation: PageExpectation, name = address): Promise<void> {
    const { act, from = address, isLoaded } = expectation;
    const path = from.replace(/\{(\w+)\}/g, (_, name: string) => this.requireItem(name));
    this.browser.problems.length = 0;
    this.pendingRequests.clear();
    try {
      if (isLoaded || !(await this.hasRouter())) await this.load(path);
      else await this.navigate(path);
      await act?.(this.page);
      await this.waitForContent(expectation);
      const problems = this.browser.unexpected();
      if (problems.length > 0) throw new Error(`${path} has problems:\n${[...new Set(problems)].join('\n')}`);
    } catch (error) {
      await this.saveScreenshot(name).catch(() => {});
      // A dialog may still be open. The next page starts from a fresh client, so that one fault does not fail others.
      if (act) await this.page.goto('about:blank');
      throw error;
    }
    if (process.env.GALAXY_SCREENSHOTS !== undefined) await this.saveScreenshot(name);
  }

  /**
   * Waits until the page shows the content and has stopped loading. A warning or error message counts as a fault unless
   * it has some of the expected content.
   */
  private async waitForContent({ shows, lacks = [], within = '#center', lacksViewer }: PageExpectation): Promise<void> {
    const check = async () => {
      const isRequesting = this.pendingRequests.size > 0;
      const { text, alerts, isLoading } = await this.readContent(within);
      const isExpected = (message: string) => shows.some((content) => contains(message, content));
      const rawValue = RAW_VALUES.exec(text)?.[0];
      const faults = [
        ...shows.filter((content) => !contains(text, content)).map((content) => `lacks "${content}"`),
        ...lacks.filter((content) => contains(text, content)).map((content) => `shows "${content}"`),
        ...alerts.filter((alert) => !isExpected(alert)).map((alert) => `warns "${alert}"`),
        ...(rawValue === undefined ? [] : [`has the raw value "${rawValue}"`]),
        ...(!lacksViewer && (isLoading || isRequesting) ? ['is loading'] : []),
      ];
      if (faults.length === 0) return true;
      throw new Error(`${this.page.url()} ${faults.join(', ')}. It shows: ${text.slice(0, 1500)}`);
    };
    await eventually('the page shows its content', check, CONTENT_WAIT_MS);
  }

  /** Returns what the element and all frames of the page show. */
  private async readContent(within: string): Promise<FrameContent> {
    const read = async (frame: Frame) =>
      frame.evaluate<FrameContent>(readFrameScript(frame === this.page.mainFrame() ? within : 'body'));
    const frames = await Promise.all(this.page.frames().map(read));
    const toasts = await this.page.locator(':is(.b-toast-danger, .b-toast-warning) .toast-body').allInnerTexts();
    return {
      text: collapseSpace([...frames.map(({ text }) => text), ...toasts].join(' ')),
      alerts: [...frames.flatMap(({ alerts }) => alerts), ...toasts].map(collapseSpace),
      isLoading: frames.some(({ isLoading }) => isLoading),
    };
  }

  private requireItem(name: string): string {
    const id = this.items[name];
    if (id === undefined) throw new Error(`The walk has no item "${name}".`);
    return id;
  }

  private hasRouter(): Promise<boolean> {
    return this.page.evaluate(`document.getElementById('app')?.__vue__ !== undefined`);
  }

  private async load(path: string): Promise<void> {
    await this.page.goto('about:blank');
    await this.page.goto(this.url + path);
    await this.page.locator('#masthead').waitFor({ timeout: PAGE_WAIT_MS });
  }

  /** Goes to a page without loading the client again, after checking that a reload of it would get the client too. */
  private async navigate(path: string): Promise<void> {
    const headers = { accept: 'text/html', 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' };
    const response = await this.page.request.get(this.url + path, { headers });
    if (!(await response.text()).includes('<div id="app">'))
      throw new Error(`A reload of ${path} gets the status ${response.status()}, and not the web client.`);
    // Editors ask before they are left. The router rejects the promise when it redirects.
    await this.page.evaluate(`(async (router) => {
      router.confirmation = undefined;
      for (const toast of document.querySelectorAll('.b-toast')) toast.remove();
      await router.push(${JSON.stringify(path)})?.catch(() => {});
    })(${ROUTER})`);
  }

  private async saveScreenshot(name: string): Promise<void> {
    await this.browser.screenshot(name.replace(/\W+/g, '-').replace(/^-|-$/g, ''));
  }
}
