/** Opens every page in the Galaxy client's menus as an admin, and checks that none shows an error or loads forever. */

import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const PAGES = `
  histories/list histories/list_published histories/list_shared histories/archived histories/view_multiple histories/import
  datasets/list datatypes pages/list pages/list_published pages/create visualizations visualizations/list
  visualizations/list_published tools/list collection/new_list about custom_builds tours downloads storage
  storage/management storage/histories workflows/list workflows/list_published workflows/import workflows/invocations
  user user/information user/password user/permissions user/api_key user/toolbox_filters user/notifications
  user/notifications/preferences user/external_ids user/credentials file_source_instances/index object_store_instances/index
  admin admin/users admin/users/create admin/quotas admin/groups admin/roles admin/forms admin/jobs admin/invocations
  admin/data_tables admin/data_types admin/data_manager admin/display_applications admin/error_stack admin/notifications
  admin/reset_metadata admin/sanitize_allow admin/toolbox_dependencies admin/toolshed
`.match(/\S+/g) as string[];

/** Alert texts that are expected and do not indicate a problem. */
const EXPECTED_ALERTS: readonly RegExp[] = [
  /This feature is currently in Beta/,
  /^says: No (display applications|metadata entries) available\.$/,
  /The notification system is disabled/,
  /Toolshed registry is empty/,
];

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
let url: string;
let browser: TestBrowser;

beforeAll(async () => {
  const folder = join(scratch.path, 'node');
  ({ url } = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 9) }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  await signUpTestUser(url, 'ada');
  const admin = ['user', 'create', '--email', 'ada@example.org', '--admin', '--password-stdin', '--data', folder];
  expect((await runProgramToExit('galaxy-node', admin, { input: `${getTestPassword('ada')}\n` })).code).toBe(0);
  browser = await TestBrowser.open('client-pages');
  await browser.signIn(url, 'ada', getTestPassword('ada'));
});
afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

const ALERTS = '.alert-danger, .alert-warning, .toast-body';
const LOADING = '.loading-span, .fa-spin, .spinner-border';
const LOAD_TIMEOUT_MS = 60_000;

/** Waits for the page to finish loading and returns its problems: unexpected alerts, or endless loading. */
async function findPageProblems(page: Page): Promise<string[]> {
  const isLoading = async () => (await page.locator(LOADING).filter({ visible: true }).count()) > 0;
  await page.locator('#user, .navbar').first().waitFor();
  const hasLoaded = await eventually('the page has loaded', async () => !(await isLoading()), LOAD_TIMEOUT_MS).catch(
    () => false,
  );
  const alerts = await page.locator(ALERTS).filter({ visible: true }).allInnerTexts();
  const messages = alerts.map((text) => `says: ${text.replace(/\s+/g, ' ').trim()}`);
  return [
    ...messages.filter((text) => !EXPECTED_ALERTS.some((words) => words.test(text))),
    ...(hasLoaded ? [] : ['loads for ever']),
  ];
}

/** Navigates with the client's router, without reloading the page. */
async function goTo(page: Page, path: string): Promise<void> {
  const firstRequest = page
    .waitForRequest((request) => request.url().includes('/api/'), { timeout: 1000 })
    .catch(() => {});
  await page.evaluate(`history.pushState({}, '', '${path}'); dispatchEvent(new PopStateEvent('popstate'))`);
  // Most pages show their loading indicator only after their first API request.
  await firstRequest;
}

describe('pages of the client', () => {
  it('load without errors', async () => {
    const failures: string[] = [];
    for (const path of PAGES) {
      browser.problems.length = 0;
      await goTo(browser.page, `/${path}`);
      const found = [...(await findPageProblems(browser.page)), ...browser.unexpected()];
      await browser.screenshot(path.replaceAll('/', '-'));
      if (found.length > 0) failures.push(`${path}: ${[...new Set(found)].join(' | ')}`);
    }
    expect(failures).toEqual([]);
  });

  it('let a user opt out of volunteers', async () => {
    const { page } = browser;
    const openForm = async () => {
      await page.goto(`${url}/user/information`);
      const field = page.locator('#form-element-allow_volunteers');
      await field.getByText("Let volunteers' computers run my jobs").waitFor();
      return field;
    };
    await (await openForm()).getByText('Yes', { exact: true }).click();
    await browser.screenshot('volunteers');
    await page.locator('#submit').click();
    await page.waitForURL(/\/user\?message=/);
    expect(await (await page.request.get(`${url}/api/node/placement`)).json()).toMatchObject({ volunteers: false });
    expect(await (await openForm()).locator('input').isChecked()).toBe(false);
  });
});
