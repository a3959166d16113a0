import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { readPaste, readUntilInvitation } from '../../../../bin/node-commands/volunteer-invitation.js';
import { createNodeKey } from '../../../../protocol/trust/identity.js';
import { issueVolunteerInvitation, parseVolunteerInvitation } from '../../../../protocol/trust/volunteer-invitation.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { scratchFolder } from '../../../support/processes.js';

const CONTENT = { institution: 'Uppsala', url: 'https://example.org', secret: 'ab'.repeat(16), expiresAt: 1 };
const scratch = scratchFolder();
const line = issueVolunteerInvitation(await createNodeKey(join(scratch.path, 'key')), CONTENT);
scratch.remove();
const wrap = (separator: string, width = 72) => line.replace(new RegExp(`.{${width}}`, 'g'), `$&${separator}`);

it.each([
  ['between sentences', `Invitation 1 admits 1 machine.\n\n${line}\n\nRun galaxy-node volunteer.`],
  ['wrapped, before a greeting', `${wrap('\r\n')}\r\nRegards`],
  ['wrapped inside its prefix', wrap('\n', 7)],
  ['quoted twice', `> > ${wrap('\n> > ')}\n> Thanks`],
  ['with soft line breaks', wrap('=\r\n')],
  ['in typographic quotes', `Use “${line}”.`],
  ['after a truncated copy', `${line.slice(0, 200)}\n${line}`],
])('finds an invitation %s', (_name, text) => {
  expect(parseVolunteerInvitation(text)).toMatchObject(CONTENT);
});

it.each([
  ['is empty', ' \n'],
  ['does not begin with', 'Hello'],
  ['is missing or changed', line.slice(0, -1)],
  ['is too long', `galaxy-volunteer:${'a '.repeat(100_000)}`],
])('rejects a text that %s', (reason, text) => {
  expect(() => parseVolunteerInvitation(text)).toThrow(reason);
});

it('reads a pipe that stays open until the invitation is complete, or until it falls silent', async () => {
  const [good, bad, clock] = [new PassThrough(), new PassThrough(), new ManualClock()];
  const [found, missed] = [readUntilInvitation(good, clock), readUntilInvitation(bad, clock)];
  for (const input of [good, bad]) input.write('Hello\n');
  await setImmediate();
  good.write(wrap('\n'));
  expect(parseVolunteerInvitation(await found)).toMatchObject(CONTENT);
  clock.advance(5000);
  expect(await missed).toBe('Hello\n');
});

it('reads a paste up to the Enter after its last line', async () => {
  const [input, clock] = [new PassThrough(), new ManualClock()];
  const pasted = readPaste(input, clock);
  for (const keys of [`${wrap('\r')}\rRegards`, '\r']) {
    input.write(keys);
    await setImmediate();
    clock.advance(1000);
  }
  expect(await pasted).toBe(`${wrap('\n')}\nRegards\n`);
});
