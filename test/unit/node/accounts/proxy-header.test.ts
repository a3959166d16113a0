/** Tests which headers of a reverse proxy name a user, and which secrets are accepted. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import {
  hashProxySignInSecret,
  proxySignInSchema,
  readProxyClaim,
  selectClaimHeaders,
} from '../../../../node/accounts/vouching/proxy-header.js';
import { readProxySignInSecret } from '../../../../node/accounts/vouching/proxy-sign-in.js';
import { filterHeadersForTool } from '../../../../node/jobs/interactive/proxy-headers.js';
import { scratchFolder } from '../../../support/processes.js';

const SECRET = 'a secret of the proxy';
const PROVEN = ['GX_SECRET', SECRET];
const parse = (more: object = {}) => proxySignInSchema.parse({ secretFile: '/secret', ...more });

function read(headers: string[], more: object = { mailDomain: 'uni.example' }): string {
  const claim = readProxyClaim(headers, parse(more), hashProxySignInSecret(SECRET));
  return claim.is === 'person' ? claim.email : claim.is;
}

it.each([
  [['Remote-User', 'Ada', ...PROVEN], 'ada@uni.example'],
  [['remote-user', 'ada@other.example', 'gx-secret', SECRET], 'ada@other.example'],
  [['Remote-User', 'ada'], 'unproven'],
  [['Remote-User', 'ada', 'GX_SECRET', `${SECRET}.`], 'unproven'],
  [['Remote-User', 'ada', ...PROVEN, 'GX-Secret', 'guess'], 'unproven'],
  [['X-Other', 'Remote-User', ...PROVEN], 'nobody'],
  [['Remote-User', '', ...PROVEN], 'nobody'],
  [['Remote-User', '(null)', ...PROVEN], 'nobody'],
  [['Remote-User', '(null)@uni.example', ...PROVEN], 'nobody'],
  [['Remote-User', 'ada', 'Remote-User', 'ada', ...PROVEN], 'invalid'],
  [['Remote-User', '', 'REMOTE_USER', 'ada', ...PROVEN], 'invalid'],
  [['REMOTE_USER', 'ada', ...PROVEN], 'invalid'],
  [['Remote-User', 'ada,ben', ...PROVEN], 'invalid'],
  [['Remote-User', 'ada@uni.example;ben@uni.example', ...PROVEN], 'invalid'],
  // The lower case of the Kelvin sign is "k".
  [['Remote-User', '\u212Aim', ...PROVEN], 'invalid'],
])('the headers %j name: %s', (headers, expected) => {
  expect(read(headers)).toBe(expected);
});

it("accepts Galaxy's name of a header in both spellings, and needs a domain for a plain name", () => {
  const galaxy = { header: 'HTTP_X_MAIL' };
  for (const name of ['X-Mail', 'X_MAIL']) expect(read([name, 'a@b.example', ...PROVEN], galaxy)).toBe('a@b.example');
  expect(read(['X-Mail', 'ada', ...PROVEN], galaxy)).toBe('invalid');
  expect(() => parse({ header: 'HTTP_COOKIE' })).toThrow('is used for something else');
});

it('keeps every spelling of the secret from other nodes and from tools', () => {
  const names = ['gx_secret', 'gx-secret', 'remote_user', 'remote-user'];
  expect(selectClaimHeaders([...names, 'accept'], parse())).toEqual(names);
  const route = { prefix: '/a', point: { keepsPath: true }, origin: 'https://galaxy.example' };
  const passed = filterHeadersForTool({ gx_secret: SECRET, 'gx-secret': SECRET }, route);
  expect(Object.values(passed)).not.toContain(SECRET);
});

it('rejects a secret that is missing, short or open to everybody', async () => {
  const { path, remove } = scratchFolder();
  onTestFinished(remove);
  const readFrom = (name: string, text: string, mode: number) => {
    writeFileSync(join(path, name), text, { mode });
    return readProxySignInSecret(join(path, name));
  };
  expect(await readFrom('good', `${SECRET}\n`, 0o640)).toBe(SECRET);
  await expect(readFrom('short', '\n', 0o600)).rejects.toThrow('at least 16');
  await expect(readFrom('open', SECRET, 0o644)).rejects.toThrow('open to every user');
  await expect(readProxySignInSecret(join(path, 'missing'))).rejects.toThrow('ENOENT');
});
