/** Tests the event loop monitor with simulated wall time and CPU time. */
import { EventEmitter } from 'node:events';
import type { ServerResponse } from 'node:http';
import { describe, expect, it, onTestFinished } from 'vitest';
import { EventLoopBlockerReporter } from '../../../../../protocol/ops/monitor/loop-watch.js';
import { Metrics } from '../../../../../protocol/ops/monitor/metrics.js';
import { openEventLoopCpuTimeProbe } from '../../../../../protocol/runtime/event-loop.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { onEventLoopTaskMark } from '../../../../../protocol/runtime/work-marks.js';
import { parseMetricSeries } from '../../../../fixtures/protocol/ops/monitor/support.js';

function setUp() {
  const time = { wall: 0, cpu: 0 };
  const logged: Record<string, unknown>[] = [];
  const logAt = (level: string) => (fields: object) => void logged.push({ level, ...fields });
  const timers = new Set<() => void>();
  const afterCallback: (() => void)[] = [];
  const options = { 'eventLoop.heldMs': 50 };
  const metrics = Metrics.create(silentLogger);
  const after = (_ms: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const watch = new EventLoopBlockerReporter(
    {
      clock: { monotonic: () => time.wall, after },
      log: { info: logAt('info'), warn: logAt('warn') },
      open: (listener) => ({
        cpuMs: () => time.cpu,
        afterCallback: (run) => afterCallback.push(run),
        close: onEventLoopTaskMark(listener),
      }),
      metrics,
    },
    options,
  );
  watch.start();
  onTestFinished(() => watch.stop());
  const pass = (wallMs: number, cpuMs = wallMs) => {
    time.wall += wallMs;
    time.cpu += cpuMs;
  };
  const endCallback = () => {
    for (const run of afterCallback.splice(0)) run();
  };
  /** Simulates a request whose handler computes and then waits. Returns a function that closes the request. */
  const request = (name: string, wallMs = 0, cpuMs = wallMs) => {
    const response = new EventEmitter();
    watch.handles(name, response as ServerResponse, false);
    pass(wallMs, cpuMs);
    endCallback();
    return () => response.emit('close');
  };
  const tick = () => {
    for (const run of [...timers]) if (timers.delete(run)) run();
  };
  return { watch, logged, timers, options, metrics, pass, endCallback, request, tick };
}

describe('the event loop monitor', () => {
  it('logs the blocking request at most once a minute, and counts every block', async () => {
    const { logged, metrics, request, pass } = setUp();
    request('GET /quick', 3);
    for (const ms of [80, 90, 100]) request('PUT /slow/:id', ms)();
    pass(60_000, 0);
    request('PUT /slow/:id', 1730)();
    const line = { work: 'PUT /slow/:id', underWay: ['GET /quick'] };
    expect(logged).toEqual([
      { ...line, level: 'info', ms: 80, times: 1 },
      { ...line, level: 'warn', ms: 1730, times: 3 },
    ]);
    expect(parseMetricSeries((await metrics.scrape()).text)).toEqual({
      'galaxy_event_loop_holds_total{work="PUT /slow/:id"}': 4,
      'galaxy_event_loop_held_seconds_total{work="PUT /slow/:id"}': 2,
    });
  });

  it('does not report a suspended process or many consecutive short requests', () => {
    const { logged, request, tick } = setUp();
    request('GET /suspended', 5000, 4);
    for (let count = 0; count < 100; count++) request('GET /short', 5);
    tick();
    expect(logged).toEqual([]);
  });

  it('attributes work after an await to the next response, to the only open request, or to "unknown"', () => {
    const { watch, logged, request, pass, tick } = setUp();
    request('GET /a');
    pass(60);
    tick();
    request('GET /b');
    pass(70);
    watch.answers('GET /b');
    pass(80);
    tick();
    expect(logged.map(({ work, ms }) => `${work} ${ms}`)).toEqual(['GET /a 60', 'GET /b 70', 'unknown 80']);
  });

  it('strips ids from the names of background tasks', async () => {
    const { logged, pass, endCallback } = setUp();
    const background = new BackgroundTasks({ log: silentLogger });
    background.run(`fetch bafkr4i${'a'.repeat(52)}`, async () => pass(60));
    endCallback();
    await background.stop();
    expect(logged).toMatchObject([{ work: 'fetch …', ms: 60 }]);
  });

  it('has no timer while idle or disabled', () => {
    const { logged, timers, options, request, pass, tick } = setUp();
    expect(timers.size).toBe(0);
    const close = request('GET /a');
    pass(10, 0);
    tick();
    expect(timers.size).toBe(1);
    close();
    pass(10, 0);
    tick();
    expect(timers.size).toBe(0);
    // CPU time used while the monitor was idle does not count as blocking.
    pass(3_600_000, 900);
    request('GET /a')();
    options['eventLoop.heldMs'] = 0;
    request('GET /a', 500);
    tick();
    expect([timers.size, logged]).toEqual([0, []]);
  });

  it('does not count a waiting thread as CPU time on the real event loop', () => {
    const loop = openEventLoopCpuTimeProbe(() => {});
    onTestFinished(() => loop.close());
    const before = loop.cpuMs();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
    expect(loop.cpuMs() - before).toBeLessThan(100);
  });
});
