import { expect, it } from 'vitest';
import { removeImportedPrefix } from '../../../../protocol/wire/imported-prefixes.js';

const MAIN = { id: 'main', hosts: ['old.example'], prefixes: ['/galaxy', '/api', '/login/start', '', '/'] };

it.each([
  ['/galaxy/api/tools?a=/b', '/api/tools?a=/b', false],
  ['/galaxy//api/version', '/api/version', false],
  ['/galaxy/datasets/1/display', '/datasets/1/display', false],
  ['/galaxy', '/', true],
  ['/galaxy?tool_id=cat1', '/?tool_id=cat1', true],
  ['/galaxy//other.example', '/other.example', true],
  ['/galaxy/\\other.example', '/other.example', true],
  ['/galaxy/metrics', '/metrics', true],
  ['/galaxy/api/node/status', '/api/node/status', true],
  ['/galaxy/api/n%6fde/status', '/api/n%6fde/status', true],
])('%s leads to %s', (given, url, isRedirect) => {
  expect(removeImportedPrefix([MAIN], { url: given, method: 'GET', headers: {} })).toEqual({ url, isRedirect });
});

it.each(['/galaxy2/api', '/api/version', '/login/start', '/'])('%s is left alone', (url) => {
  expect(removeImportedPrefix([MAIN], { url, method: 'GET', headers: {} })).toBeUndefined();
});

it("the longest prefix of the host's servers chooses the server", () => {
  const servers = [MAIN, { ...MAIN, id: 'dev', prefixes: ['/galaxy/dev'] }, { id: 'far', hosts: ['far.example'] }];
  const remove = (url: string, host = 'old.example') => removeImportedPrefix(servers, { url, headers: { host } })?.url;
  expect(remove('/galaxy/api/tools')).toBe('/api/tools?old_server=main');
  expect(remove('/galaxy/dev/api/tools')).toBe('/api/tools?old_server=dev');
  expect(remove('/galaxy/api/tools?old_server=far')).toBe('/api/tools?old_server=far');
  expect(remove('/galaxy/api/tools', 'far.example')).toBeUndefined();
});
