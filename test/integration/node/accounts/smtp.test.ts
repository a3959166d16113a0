/** Sends e-mail through a real SMTP server, Debian's aiosmtpd. */
import { spawn, spawnSync } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { OutgoingMailQueue } from '../../../../node/accounts/mail/mail.js';
import { Smtp } from '../../../../node/accounts/mail/smtp.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { eventually } from '../../../support/stand-alone.js';

const PYTHON = '/usr/bin/python3';
const SCRIPT = fileURLToPath(new URL('../../../fixtures/node/accounts/smtp-server.py', import.meta.url));
const itWithSmtp = it.skipIf(process.env.CI !== 'true' && spawnSync(PYTHON, ['-c', 'import aiosmtpd']).status !== 0);

itWithSmtp("a message waits with the server's reason until the mail options are corrected", async () => {
  const child = spawn(PYTHON, ['-W', 'ignore', SCRIPT], { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill());
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const server = `127.0.0.1:${(await lines.next()).value}`;
  const connect = (password: string | null) =>
    new Smtp({ server, security: 'none', from: 'galaxy@example.org', user: password && 'node', password });
  const clock = new ManualClock();
  const mail = new OutgoingMailQueue({ store: new MemoryStore(), clock, log: silentLogger, carrier: connect(null) });
  onTestFinished(() => mail.stop());

  await mail.send({ id: 'one', to: 'ada@example.org', subject: 'Done', text: '', until: clock.now() + 1000 });
  await eventually('a password is required', () => mail.problem?.includes('530 5.7.0 Authentication required'));
  await mail.use(connect('wrong'));
  await eventually('the password is rejected', () => mail.problem?.includes('535 5.7.8'));
  await mail.use(connect('correct'));
  expect((await lines.next()).value).toBe('ada@example.org');
  await eventually('the problem is cleared', () => mail.problem === undefined);
});
