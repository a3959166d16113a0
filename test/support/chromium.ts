/**
 * The browser for end-to-end tests: Chromium with a separate profile per test file, recording every page error. Tests
 * wait for responses and page content and never sleep. The Debian package is used rather than Playwright's download,
 * because every machine can install it.
 */
import { mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type BrowserContext, chromium, type Page, type Response } from 'playwright-core';
import { scratchFolder } from './processes.js';
import { programPath } from './programs.js';

const FLAGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-dev-shm-usage',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];
/** Blocks external hosts, which third-party pages refer to but no test may contact. */
const HOST_RULES = 'MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE localhost';
const NOTE_VIOLATIONS = `addEventListener('securitypolicyviolation', (event) =>
  noteViolation([event.effectiveDirective, event.blockedURI, 'in', event.documentURI].join(' ')))`;
/** Timeout for page actions. Generous, because two cores may be shared with a build. */
export const PAGE_WAIT_MS = 150_000;

/** An error observed in a page. `what` describes it for a test's failure message. */
export interface PageProblem {
  kind: 'page error' | 'console error' | 'failed response' | 'failed request';
  what: string;
}

/** Pattern for an expected failed response or console message, with the reason why it is expected. */
export interface ExpectedPageProblem {
  matches: RegExp;
  because: string;
}

const EXTERNAL_IMAGES: ExpectedPageProblem = {
  matches: /ERR_NAME_NOT_RESOLVED GET https:\/\/(secure\.gravatar\.com|www\.(research|biocompute)object\.org)\//,
  because: 'the client shows portraits and logos from other servers, which the browser cannot reach',
};

export class TestBrowser {
  readonly problems: PageProblem[] = [];
  /** Descriptions of the resources that the Content-Security-Policy blocked. */
  readonly violations: string[] = [];

  private constructor(
    readonly context: BrowserContext,
    readonly page: Page,
    private readonly profile: { remove(): void },
    private readonly name: string,
  ) {}

  /**
   * Launches Chromium with a new profile. `name` is the prefix of its screenshot file names. With `testNamesAt`, the
   * names under `.test` lead to that address, and their certificates are accepted.
   */
  static async open(name: string, { bypassCSP = false, testNamesAt = '' } = {}): Promise<TestBrowser> {
    // Prefer the headless shell: it has the same engine without the browser UI, and uses less CPU.
    const executablePath = programPath('chromium-headless-shell') ?? programPath('chromium');
    if (executablePath === undefined) throw new Error('chromium is not installed');
    const profile = scratchFolder('galaxy-chromium-');
    try {
      const context = await chromium.launchPersistentContext(profile.path, {
        executablePath,
        headless: true,
        viewport: { width: 1400, height: 850 },
        acceptDownloads: true,
        bypassCSP,
        args: testNamesAt
          ? [...FLAGS, `--host-resolver-rules=MAP *.test ${testNamesAt}, ${HOST_RULES}`, '--ignore-certificate-errors']
          : [...FLAGS, `--host-resolver-rules=${HOST_RULES}`],
      });
      context.setDefaultTimeout(PAGE_WAIT_MS);
      context.setDefaultNavigationTimeout(PAGE_WAIT_MS);
      const page = context.pages()[0] ?? (await context.newPage());
      const browser = new TestBrowser(context, page, profile, name);
      await context.exposeFunction('noteViolation', (what: string) => browser.violations.push(what));
      await context.addInitScript(NOTE_VIOLATIONS);
      browser.listen(page);
      context.on('page', (opened) => browser.listen(opened));
      return browser;
    } catch (error) {
      profile.remove();
      throw error;
    }
  }

  /** Signs in an existing user through the login form. */
  async signIn(url: string, username: string, password: string): Promise<void> {
    const { page } = this;
    await page.goto(`${url}/login/start`);
    await page.fill('input[name=login]', username);
    await page.fill('input[name=password]', password);
    await page.click('button[name=login]');
    await page.locator('#user', { hasText: username }).waitFor();
  }

  /**
   * Closes the browser. Fails the run on any Content-Security-Policy violation that `expectedViolations` does not
   * match.
   */
  async close(expectedViolations?: RegExp): Promise<void> {
    await this.context.close();
    this.profile.remove();
    const blocked = [...new Set(this.violations)].filter((violation) => !expectedViolations?.test(violation));
    // The failure is deferred, so that the caller still stops its servers.
    if (blocked.length > 0)
      void Promise.reject(new Error(`The Content-Security-Policy blocked:\n${blocked.join('\n')}`));
  }

  /**
   * Saves a screenshot in `GALAXY_SCREENSHOTS`, or else in the temporary folder's `galaxy-screenshots`. Returns its
   * path.
   */
  async screenshot(step: string, page = this.page): Promise<string> {
    const path = join(screenshotFolder(), `${this.name}-${step}.png`);
    await page.screenshot({ path });
    return path;
  }

  /** Returns the page problems recorded so far that match none of the expected patterns. */
  unexpected(expected: readonly ExpectedPageProblem[] = []): string[] {
    return this.problems
      .map(({ kind, what }) => `${kind}: ${what}`)
      .filter((line) => ![EXTERNAL_IMAGES, ...expected].some(({ matches }) => matches.test(line)));
  }

  /** Runs `act`, and resolves with the page's next response that matches the path and method. */
  async answerTo(path: RegExp, method: string, act: () => Promise<unknown>): Promise<Response> {
    const [response] = await Promise.all([
      this.page.waitForResponse((answer) => {
        return answer.request().method() === method && path.test(new URL(answer.url()).pathname);
      }),
      act(),
    ]);
    return response;
  }

  private listen(page: Page): void {
    const note = (kind: PageProblem['kind'], what: string) => this.problems.push({ kind, what: what.slice(0, 500) });
    page.on('pageerror', (error) => note('page error', String(error.stack ?? error)));
    page.on('console', (message) => {
      if (message.type() !== 'error') return;
      // Skip the browser's console message for a failed response, which is recorded with its status below.
      if (message.text().startsWith('Failed to load resource')) return;
      note('console error', `${message.text()} (${message.location().url})`);
    });
    page.on('response', (response) => {
      if (response.status() < 400) return;
      note('failed response', `${response.status()} ${response.request().method()} ${response.url()}`);
    });
    page.on('requestfailed', (request) => {
      const reason = request.failure()?.errorText ?? '';
      // Ignore requests that were aborted by navigating away.
      if (reason !== 'net::ERR_ABORTED') note('failed request', `${reason} ${request.method()} ${request.url()}`);
    });
  }
}

/** Returns the screenshot folder. All runs share it, so that they do not fill the disk. */
function screenshotFolder(): string {
  const folder = process.env.GALAXY_SCREENSHOTS ?? join(tmpdir(), 'galaxy-screenshots');
  mkdirSync(folder, { recursive: true });
  return folder;
}
