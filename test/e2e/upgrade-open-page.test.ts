/** An open page survives a drain to a node with the other web client, in both directions. */
import { expect, onTestFinished } from 'vitest';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { MixedNetwork } from '../support/upgrade/mixed-network.js';
import { describeWithRelease } from '../support/upgrade/old-network.js';

const OLD = '0.6.0';
const ROUTE = '/histories/list';
const EXPECTED = [
  { matches: /failed response: 410 GET |console error: .*\b410\b/, because: 'the account has moved' },
  { matches: /failed response: 404 HEAD .*base\.css/, because: 'the page asks whether the node has its client' },
];

describeWithRelease(OLD)('an open page', () => {
  itWithPrograms('chromium').each([
    [OLD, 'current', 'current', 'the network'],
    ['current', OLD, OLD, 'the network'],
    [OLD, 'current', OLD, 'its node'],
    ['current', OLD, 'current', 'its node'],
  ] as const)(
    'survives a drain from %s to %s, with the coordinator %s, at the address of %s',
    async (uppsala, freiburg, coordinator, address) => {
      const scratch = scratchFolder('galaxy-upgrade-page-');
      const browser = await TestBrowser.open('upgrade-open-page');
      onTestFinished(async () => {
        await browser.close();
        await killAllPrograms();
        scratch.remove();
      });
      const network = new MixedNetwork({
        folder: scratch.path,
        release: coordinator,
        releases: { uppsala, freiburg },
        publicUrls: address === 'its node',
        settingsOf: (id) => (id === 'coordinator' ? {} : { 'tools.userTools': 'everyone' }),
      });
      await network.found();
      await network.waitUntilServing();
      const user = await network.signUp('ada');
      await network.serveAt(user, 'uppsala');
      const { page } = browser;
      await browser.signIn(network.demo.networkUrl, 'ada', getTestPassword('ada'));
      const { id: history } = await user.script.currentHistory();
      const expectShown = async (name: string) => {
        await user.script.paste(history, `${name}\n`, { name });
        await page.locator('.content-item[data-state="ok"]', { hasText: name }).waitFor();
      };
      // The tool search starts a worker late, which reports an error if a navigation or the move interrupts its loading.
      const untilLoaded = async () => {
        await page.getByPlaceholder('search tools').fill('Concatenate');
        await page.locator('.toolTitle', { hasText: 'Concatenate' }).first().waitFor();
      };
      await untilLoaded();
      await page.goto(new URL(ROUTE, page.url()).href);
      await untilLoaded();
      await expectShown('before the drain');

      spawnProgram('galaxy-node', ['drain', '--json', '--data', network.folderOf('uppsala')]);
      await eventually('the page is served by the other node', async () => {
        const node = await page.evaluate("fetch('/api/version').then(({ headers }) => headers.get('x-galaxy-node'))");
        // A page cannot stay with a node that lacks its event stream.
        const hasClient = freiburg === 'current' || (await page.locator('script[type=module]').count()) === 0;
        return hasClient && decodeURI(String(node)).startsWith(network.nameOf('freiburg'));
      });
      await expectShown('after the drain');
      expect(new URL(page.url()).pathname).toBe(ROUTE);

      // Both clients load their code editor only when it is needed.
      await page.evaluate("void galaxyClientRoot.then(({ $router }) => $router.push('/tools/editor'))");
      await page.locator('.monaco-editor').first().waitFor();
      await expectShown('in the editor');
      expect(browser.unexpected(EXPECTED)).toEqual([]);
    },
  );
});
