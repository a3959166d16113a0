/** Runs the machine's real pip against a package index on loopback. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { fetchWebClient } from '../../../../node/remote/assets/client-asset.js';
import { describeError } from '../../../../protocol/runtime/errors.js';
import { PIN, useScratchFolder, WHEEL, WHEEL_NAME, writeFiles } from '../../../fixtures/node/remote/wheel.js';
import { itWithPrograms } from '../../../support/programs.js';

const SECRET = 'hunter2';

const offer =
  (wheel: Buffer): RequestListener =>
  (request, response) => {
    if (request.headers.authorization !== `Basic ${btoa(`ada:${SECRET}`)}`) response.writeHead(401).end();
    else if (request.url?.endsWith('.whl')) response.end(wheel);
    else response.writeHead(200, { 'content-type': 'text/html' }).end(`<a href="${WHEEL_NAME}">${WHEEL_NAME}</a>`);
  };
const answer =
  (status: number): RequestListener =>
  (_request, response) =>
    response.writeHead(status).end();

async function downloadFrom(index: RequestListener, settings = '') {
  const at = useScratchFolder();
  const server = createServer(index).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const url = `http://ada:${SECRET}@127.0.0.1:${(server.address() as AddressInfo).port}/${SECRET}/simple`;
  writeFiles(at(), { 'pip.conf': `[global]\nindex-url = ${url}\n${settings}`, home: '' });
  // The home folder is a file, so that pip has no cache, like a service's user.
  const environment = { PATH: process.env.PATH, HOME: at('home'), PIP_CONFIG_FILE: at('pip.conf') };
  return fetchWebClient({ folder: at('clients/1.2.3'), pin: PIN, environment });
}

itWithPrograms('pip3')("uses the user's index and credentials, despite settings meant for installations", async () => {
  const settings = 'require-virtualenv = true\nno-binary = :all:\nuser = true\n';
  expect(await downloadFrom(offer(WHEEL), settings)).toEqual({ version: '1.2.3', fetched: true });
});

const FAILURES: [string, RequestListener, string][] = [
  ['has another wheel', offer(Buffer.concat([WHEEL, Buffer.from('x')])), 'does not match the checksum'],
  ['denies access', answer(401), 'denied access'],
  ['lacks the package', answer(404), 'does not offer this version'],
  ['is out of order', answer(503), 'busy or out of order'],
  ['drops connections', (request) => request.socket.destroy(), 'cannot reach'],
];
for (const [name, index, cause] of FAILURES) {
  itWithPrograms('pip3')(`says that the index ${name}, without its secrets`, async () => {
    const text = await downloadFrom(index, 'quiet = 2\n').catch(describeError);
    expect(text).toContain(cause);
    expect(text).not.toContain(SECRET);
  });
}
