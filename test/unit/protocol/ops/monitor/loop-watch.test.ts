/** The watch of the event loop, on a loop whose clock and CPU time the test moves. */
import { EventEmitter } from 'node:events';
import type { ServerResponse } from 'node:http';
import { describe, expect, it, onTestFinished } from 'vitest';
import { EventLoopMonitor } from '../../../../../protocol/ops/monitor/loop-watch.js';
import { Metrics } from '../../../../../protocol/ops/monitor/metrics.js';
import { openEventLoop } from '../../../../../protocol/runtime/event-loop.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { onTaskActivity } from '../../../../../protocol/runtime/work-marks.js';
import { seriesIn } from '../../../../fixtures/protocol/ops/monitor/support.js';

function watched() {
  const time = { wall: 0, cpu: 0 };
  const told: Record<string, unknown>[] = [];
  const tell = (level: string) => (fields: object) => void told.push({ level, ...fields });
  const timers = new Set<() => void>();
  const afterCallback: (() => void)[] = [];
  const options = { 'eventLoop.heldMs': 50 };
  const metrics = Metrics.create(silentLogger);
  const after = (_ms: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const watch = new EventLoopMonitor(
    {
      clock: { monotonic: () => time.wall, after },
      log: { info: tell('info'), warn: tell('warn') },
      open: (listener) => ({
        cpuMs: () => time.cpu,
        afterCallback: (run) => afterCallback.push(run),
        close: onTaskActivity(listener),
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
  /** Its handler computes for a while and then waits. What is returned closes it. */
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
  return { watch, told, timers, options, metrics, pass, endCallback, request, tick };
}

describe('the watch of the event loop', () => {
  it('names the request that held it among others, once a minute, and counts every hold', async () => {
    const { told, metrics, request, pass } = watched();
    request('GET /quick', 3);
    for (const ms of [80, 90, 100]) request('PUT /slow/:id', ms)();
    pass(60_000, 0);
    request('PUT /slow/:id', 1730)();
    const line = { work: 'PUT /slow/:id', underWay: ['GET /quick'] };
    expect(told).toEqual([
      { ...line, level: 'info', ms: 80, times: 1 },
      { ...line, level: 'warn', ms: 1730, times: 3 },
    ]);
    expect(seriesIn((await metrics.scrape()).text)).toEqual({
      'galaxy_event_loop_holds_total{work="PUT /slow/:id"}': 4,
      'galaxy_event_loop_held_seconds_total{work="PUT /slow/:id"}': 2,
    });
  });

  it('blames nobody for a process that was suspended, or for many short requests in a row', () => {
    const { told, request, tick } = watched();
    request('GET /suspended', 5000, 4);
    for (let count = 0; count < 100; count++) request('GET /short', 5);
    tick();
    expect(told).toEqual([]);
  });

  it('gives what went on after a wait to the answer that follows, to the only request, or to nobody', () => {
    const { watch, told, request, pass, tick } = watched();
    request('GET /a');
    pass(60);
    tick();
    request('GET /b');
    pass(70);
    watch.answers('GET /b');
    pass(80);
    tick();
    expect(told.map(({ work, ms }) => `${work} ${ms}`)).toEqual(['GET /a 60', 'GET /b 70', 'unknown 80']);
  });

  it('names background work without the ids in its name', async () => {
    const { told, pass, endCallback } = watched();
    const background = new BackgroundTasks({ log: silentLogger });
    background.run(`fetch bafkr4i${'a'.repeat(52)}`, async () => pass(60));
    endCallback();
    await background.stop();
    expect(told).toMatchObject([{ work: 'fetch …', ms: 60 }]);
  });

  it('has no timer while nothing happens, and none when it is switched off', () => {
    const { told, timers, options, request, pass, tick } = watched();
    expect(timers.size).toBe(0);
    const close = request('GET /a');
    pass(10, 0);
    tick();
    expect(timers.size).toBe(1);
    close();
    pass(10, 0);
    tick();
    expect(timers.size).toBe(0);
    // What was computed while it slept is no hold.
    pass(3_600_000, 900);
    request('GET /a')();
    options['eventLoop.heldMs'] = 0;
    request('GET /a', 500);
    tick();
    expect([timers.size, told]).toEqual([0, []]);
  });

  it('learns from the real loop that a thread which waits does not compute', () => {
    const loop = openEventLoop(() => {});
    onTestFinished(() => loop.close());
    const before = loop.cpuMs();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
    expect(loop.cpuMs() - before).toBeLessThan(100);
  });
});
