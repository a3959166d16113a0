import { expect, it, vi } from 'vitest';
import { standaloneNetworkClient } from '../../../../node/network/network-client.js';
import { NodeShutdownController, type NodeShutdownControllerDeps } from '../../../../node/network/shutdown.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { Listeners } from '../../../../protocol/runtime/waiting/listeners.js';
import { ManualClock } from '../../../support/manual-clock.js';

it.each(['responds', 'hangs'])(
  'a drained node waits for a slow drain command, and then exits if the command %s',
  async (how) => {
    const clock = new ManualClock();
    const drain = { state: 'drained', done: Promise.resolve({ safe: true }) } as NodeShutdownControllerDeps['drain'];
    const shutdown = new NodeShutdownController(
      { drain, neighbours: { now: standaloneNetworkClient }, lifecycle: { stop: async () => {} }, clock },
      { awayMs: () => 0, onTerminate: () => null, folderDefault: undefined },
    );
    const response = new Listeners();
    void shutdown.track('drain', () => response.next())({}, () => {}, new AbortController().signal);
    const onDone = vi.fn();
    void shutdown.done.then(onDone);
    await yieldToEventLoop();
    await clock.advance(30_000);
    await yieldToEventLoop();
    expect(onDone).not.toHaveBeenCalled();
    if (how === 'responds') response.tell();
    else await clock.advance(30_000);
    await shutdown.done;
  },
);
