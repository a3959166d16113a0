/** Tests `signed-in.js`, which reloads the page after the user signs in, in a minimal fake browser. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const SCRIPT = readFileSync(join(packageRoot(), 'node/web/static/signed-in.js'), 'utf8');

it.each([
  ['/user/change_password', 200, ['/']],
  ['/user/change_password', 400, []],
  ['/api/users/current', 200, []],
  ['https://other.example/user/change_password', 200, []],
])('a request to %s with status %i navigates to %j', (url, status, expected) => {
  const opened: string[] = [];
  class Xhr {
    status = status;
    private readonly onLoad: (() => void)[] = [];
    open(): void {}
    addEventListener(_type: 'load', run: () => void): void {
      this.onLoad.push(run);
    }
    answer(): void {
      for (const run of this.onLoad) run();
    }
  }
  const location = { href: 'https://node.example/login/start', origin: 'https://node.example' };
  const assign = (to: string) => opened.push(to);
  runInNewContext(SCRIPT, { location: { ...location, assign }, XMLHttpRequest: Xhr, URL });
  const request = new Xhr();
  (request.open as (...args: unknown[]) => void)('POST', url);
  request.answer();
  expect(opened).toEqual(expected);
});
