/**
 * docs/TUTORIAL.md, as a newcomer follows it: each `sh` block in order, in one shell, as an ordinary user. A `text` block
 * says what the block before it prints. The page names its addresses and ports, so this test does not take free ones.
 * Between the blocks the same nginx is held to what docs/PROXY.md promises of its example files.
 */
import { once } from 'node:events';
import { chownSync, readdirSync, readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { request } from 'node:https';
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import { afterAll, expect, onTestFinished } from 'vitest';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { scratchFolder } from '../support/processes.js';
import { itWith } from '../support/programs.js';
import { matches, Shell, type Step, stepsOf } from '../support/tutorial.js';

const ROOT = resolve(import.meta.dirname, '../..');
const NOBODY = 65534;

const home = scratchFolder();
afterAll(home.remove);

const RESUMED_UPLOAD: Step = {
  commands: String.raw`
    tus() { curl -fsS -o /dev/null -D - -H "x-api-key: $KEY" -H 'tus-resumable: 1.0.0' "$@" | tr -d '\r'; }
    for base in $NETWORK https://127.0.0.11:8443; do
      place=$(tus -X POST -H 'upload-length: 4000000' $base/api/upload/resumable_upload/ | sed -n 's/^location: //Ip')
      [[ $place == /* ]] && place=$base$place
      [[ $place == $base/* ]] || echo "The upload is at $place."
      for offset in 0 2000000; do
        head -c 2000000 numbers.txt | tus -X PATCH -H "upload-offset: $offset" --data-binary @- \
          -H 'content-type: application/offset+octet-stream' $place > /dev/null
        tus -I $place | sed -n 's/^upload-offset: //Ip'
      done
      tus -X DELETE $place > /dev/null
    done`,
  shown: '2000000\n4000000\n2000000\n4000000\n',
};

/** The feed never ends, so a line of it arrives only if nginx does not collect it. */
const liveUpdates = (link: string): Step => ({
  commands: `
    key=$(curl -fsS -c cookies -H 'x-operator-key: none' -H 'content-type: application/json' \\
      -d '${JSON.stringify({ secret: link.trim().split('=')[1] })}' $NETWORK/operator/api/session | jq -r .key)
    grep -m 1 Melbourne < <(curl -sN -b cookies -H "x-operator-key: $key" $NETWORK/operator/api/feed)`,
  shown: 'data: …Melbourne…\n',
});

/** Stands in for the program behind nginx, before that starts, and sees each piece arrive while the rest is held back. */
async function expectPassedOn(host: string, port: number, hasWebSockets: boolean): Promise<void> {
  const behind = createServer();
  const next = (from: NodeJS.EventEmitter, event: string) =>
    once(from, event, { signal: AbortSignal.timeout(PROCESS_HANG_MS) });
  const ca = readFileSync(`${home.path}/galaxy-tutorial/authority.pem`);
  const front = { host, port: 8443, ca, agent: false, localAddress: '127.0.0.99' };
  await next(behind.listen(port, host), 'listening');
  try {
    const asked = request({ ...front, method: 'PATCH', headers: { 'x-forwarded-host': 'other.example' } });
    asked.write('first');
    const [got, reply] = (await next(behind, 'request')) as [IncomingMessage, ServerResponse];
    expect(got.headers).toMatchObject({
      host: `${host}:8443`,
      'x-forwarded-host': `${host}:8443`,
      'x-forwarded-for': '127.0.0.99',
      'x-forwarded-proto': 'https',
      'x-request-id': expect.stringMatching(/^\w{32}$/),
    });
    expect(got.headers.connection).toBeUndefined();
    expect(got.socket.remoteAddress).toBe('127.0.0.1');
    expect(String(await next(got, 'data'))).toBe('first');
    asked.end();
    await next(got, 'end');
    reply.write('early');
    const [answer] = (await next(asked, 'response')) as [IncomingMessage];
    expect(String(await next(answer, 'data'))).toBe('early');
    reply.end();
    await next(answer, 'end');
    if (!hasWebSockets) return;

    const headers = { connection: 'Upgrade', upgrade: 'websocket' };
    const opening = request({ ...front, path: '/interactivetool/x', headers }).end();
    const [, inner] = (await next(behind, 'upgrade')) as [IncomingMessage, Socket];
    inner.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
    const [, outer] = (await next(opening, 'upgrade')) as [IncomingMessage, Socket];
    outer.write('ping');
    expect(String(await next(inner, 'data'))).toBe('ping');
    for (const socket of [outer, inner]) socket.destroy();
  } finally {
    behind.close().closeAllConnections();
  }
}

itWith(
  'bash',
  'nginx',
  'openssl',
  'curl',
  'jq',
  'setpriv',
)('the commands of the tutorial print what it shows, and leave nothing behind', async () => {
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(home.path, NOBODY, NOBODY);
  const shell = new Shell({ cwd: ROOT, home: home.path, user: isRoot ? NOBODY : undefined });
  onTestFinished(() => shell.end());
  let printed = '';
  const play = async ({ commands, shown }: Step) => {
    printed = await shell.run(commands);
    expect(matches(shown, printed), `${commands}\nprinted\n${printed}\ninstead of\n${shown}`).toBe(true);
  };
  const steps = stepsOf(readFileSync(`${ROOT}/docs/TUTORIAL.md`, 'utf8'));
  const playThrough = async (words: string) => {
    const last = steps.findIndex(({ commands }) => commands.includes(words));
    expect(last, `a block with "${words}"`).not.toBe(-1);
    for (const step of steps.splice(0, last + 1)) await play(step);
  };

  await playThrough('nginx.conf');
  // nginx writes the id of its process when it has its ports.
  await shell.run('until [ -s nginx/nginx.pid ]; do sleep 0.05; done');
  await expectPassedOn('127.0.0.10', 8070, false);
  await expectPassedOn('127.0.0.11', 8080, true);
  await playThrough('galaxy-coordinator dashboard');
  await play(liveUpdates(printed));
  await play(RESUMED_UPLOAD);
  for (const step of steps) await play(step);

  expect(readdirSync(home.path)).toEqual([]);
  expect(await shell.run('jobs -r')).toBe('');
});
