import { describe, expect, it } from 'vitest';
import { asError, describeError } from '../../../../protocol/runtime/errors.js';
import { ensureRequestId } from '../../../../protocol/runtime/http/request-id.js';
import {
  LOGGER_DEDUPLICATION_LIMITS,
  LoggerMessageDeduplicator,
} from '../../../../protocol/runtime/logging/log-deduplicator.js';
import { createLogger, type LogLevel } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { ManualClock } from '../../../support/manual-clock.js';

function logger(level: LogLevel = 'info') {
  const lines: string[] = [];
  return { lines, log: createLogger({ level, name: 'test', output: { write: (line) => lines.push(line) } }) };
}

const blobOf = (index: number) => `bafk${String(index).padStart(55, 'a')}`;
const fetchFailure = (index: number, why = 'nobody has it') => ({
  blob: blobOf(index),
  reason: `The blob ${blobOf(index)} did not come within ${index} ms: ${why}.`,
  failures: index,
});

describe('repeated log lines', () => {
  function setUp() {
    const clock = new ManualClock();
    const lines: Record<string, unknown>[] = [];
    return {
      clock,
      lines,
      deduplicator: new LoggerMessageDeduplicator({ clock, write: (_level, fields) => lines.push(fields) }),
    };
  }

  it('are suppressed after the first few, and their count is logged once a minute', () => {
    const { clock, lines, deduplicator } = setUp();
    for (let index = 0; index < 500; index++)
      deduplicator.take('warn', fetchFailure(index), 'a blob could not be fetched');
    expect(lines).toHaveLength(3);
    clock.advance(LOGGER_DEDUPLICATION_LIMITS.windowMs);
    const some = Array.from({ length: LOGGER_DEDUPLICATION_LIMITS.idsMax }, (_, index) => blobOf(index + 3));
    expect(lines.slice(3)).toEqual([{ ...fetchFailure(499), repeated: { times: 497, withinMs: 60_000, blob: some } }]);
    clock.advance(LOGGER_DEDUPLICATION_LIMITS.windowMs);
    deduplicator.take('warn', fetchFailure(1), 'a blob could not be fetched');
    expect(lines.slice(4)).toEqual([fetchFailure(1)]);
  });

  it('never hide a different reason or peer, an error about another object, or an info line', () => {
    const { lines, deduplicator } = setUp();
    for (let index = 0; index < 10; index++) {
      deduplicator.take('warn', fetchFailure(index, `status ${400 + index}`), 'a blob could not be fetched');
      deduplicator.take('warn', { peer: blobOf(index) }, 'a join was refused');
      deduplicator.take('error', { blob: blobOf(index) }, 'a damaged blob was moved aside');
      deduplicator.take('info', { account: 'the same' }, 'password changed');
    }
    expect(lines).toHaveLength(40);
  });

  it('are all written when there are too many kinds to track', () => {
    const { lines, deduplicator } = setUp();
    for (let index = 0; index < LOGGER_DEDUPLICATION_LIMITS.kindsMax; index++)
      deduplicator.take('warn', {}, `kind ${index}`);
    for (let index = 0; index < 10; index++) deduplicator.take('warn', {}, 'one more');
    expect(lines).toHaveLength(LOGGER_DEDUPLICATION_LIMITS.kindsMax + 10);
  });

  it('are summarised on flush, and are not suppressed at debug level, which child loggers inherit', () => {
    const { log, lines } = logger();
    const child = log.child({ part: 'one' });
    for (let index = 0; index < 10; index++) child.warn(fetchFailure(index), 'a blob could not be fetched');
    child.debug({}, 'not yet');
    log.flush?.();
    expect(lines.map((line) => JSON.parse(line).repeated?.times)).toEqual([undefined, undefined, undefined, 7]);
    log.setLevel?.('debug');
    for (let index = 0; index < 10; index++) child.warn(fetchFailure(index), 'a blob could not be fetched');
    child.debug({}, 'from here on');
    expect(lines).toHaveLength(15);
  });
});

describe('a log line', () => {
  it('has no duplicate keys', () => {
    const { log, lines } = logger();
    log.child({ peer: 'a' }).info({ peer: 'b', name: 'Uppsala', time: 1, level: 'x', msg: 'y', pid: 2 }, 'joined');
    const keys = [...(lines[0] ?? '').matchAll(/"(\w+)":/g)].map(([, key]) => key);
    expect(keys).toEqual([...new Set(keys)]);
    expect(JSON.parse(lines[0] ?? '')).toMatchObject({ name: 'test', itsName: 'Uppsala', peer: 'b', msg: 'joined' });
  });

  it('serialises an error under any key and redacts its secrets', () => {
    const { log, lines } = logger('debug');
    const error = Object.assign(new Error('https://ada:sesame@example.org/x?X-Amz-Signature=sesame&limit=5 failed'), {
      rawPacket: Buffer.from('cookie: sesame'),
      request: { headers: { 'x-api-key': 'sesame', 'set-cookie': ['sesame'] }, body: { client_secret: 'sesame' } },
    });
    Object.assign(error.request, { itself: error.request });
    log.warn({ error, said: ['galaxy-invite:sesame', 'Bearer sesamesesamesesame', 'eyJhbGciOiJF.sesame.sesame'] }, 'x');
    expect(JSON.parse(lines[0] ?? '').error.message).toBe(
      'https://[redacted]@example.org/x?X-Amz-Signature=[redacted]&limit=5 failed',
    );
    expect(lines[0]).not.toMatch(/sesame|115,101,115/);
  });

  it('stays short for circular values, and respects toJSON', () => {
    const { log, lines } = logger();
    const socket: Record<string, unknown> = {};
    for (let index = 0; index < 8; index++) socket[index] = socket;
    log.warn({ socket, address: { inner: 1, toJSON: () => 'https://example.org/?code=sesame' } }, 'x');
    expect(lines[0]?.length).toBeLessThan(100_000);
    expect(JSON.parse(lines[0] ?? '').address).toBe('https://example.org/?code=[redacted]');
  });
});

it('describes any thrown value in readable text', async () => {
  const controller = new AbortController();
  const aborted = new Promise((resolve) => controller.signal.addEventListener('abort', resolve));
  controller.abort(new Error('no answer within 5 s'));
  const reasons = new Map<unknown, string>([
    [await aborted, 'no answer within 5 s'],
    [new Event('abort'), 'the operation was aborted'],
    [
      new AggregateError([new Error('refused'), new Error('refused'), new Event('close')]),
      'refused; the operation ended with the event "close"',
    ],
    [{ code: 'ECONNRESET' }, 'ECONNRESET'],
    [{}, 'no reason was given'],
    [new Error(`dial: ${new Event('abort')}`), 'dial: no reason was given'],
  ]);
  for (const [thrown, reason] of reasons) {
    expect([describeError(thrown), describeError(asError(thrown))]).toEqual([reason, reason]);
  }
});

it("a caller's request id is kept only when it is well formed", () => {
  const settled = (id: string) => ensureRequestId({ 'x-request-id': id }, systemRandom);
  expect(settled('7f3c9a2e-1b4d-4e8f-9a6b-2c5d8e1f4a7b')).toBe('7f3c9a2e-1b4d-4e8f-9a6b-2c5d8e1f4a7b');
  for (const bad of ['', 'short', 'a'.repeat(65), 'two words here', '<b>bold</b>', 'one-of-two, two-of-two']) {
    expect(settled(bad), bad).toMatch(/^[0-9a-f]{12}$/);
  }
});
