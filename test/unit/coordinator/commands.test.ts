import { beforeEach, describe, expect, it } from 'vitest';
import { CoordinatorToNodeCommandSender, describeFailedCommands } from '../../../coordinator/peers/commands.js';
import type { CoordinatorAccountCommand } from '../../../protocol/calls/register.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../fixtures/coordinator/support.js';

const seal = (account = '00000000000000a1'): CoordinatorAccountCommand => ({
  what: 'seal',
  account,
  to: 'b',
  epoch: 2,
});

describe('a command to a node', () => {
  let clock: ManualClock;
  let sent: number[];
  let isOpen: boolean;
  let isCurrent: boolean;
  let commands: CoordinatorToNodeCommandSender;

  beforeEach(() => {
    clock = new ManualClock();
    sent = [];
    isOpen = true;
    isCurrent = true;
    commands = new CoordinatorToNodeCommandSender({
      send: (_peer, id) => {
        if (isOpen) sent.push(id);
        return isOpen;
      },
      isMeant: () => isCurrent,
      clock,
      log: silentLogger,
    });
  });

  it('that failed is reported with its cause and resent with backoff until it succeeds', () => {
    expect(commands.give('a', seal())).toBe(true);
    expect(commands.failures('a').count).toBe(0);
    commands.done('a', 1, 'store/full');
    expect(commands.failures('a').first).toEqual([
      { what: 'seal', account: '00000000000000a1', code: 'store/full', attempts: 1, sinceMs: clock.now(), again: true },
    ]);
    expect(describeFailedCommands(commands.failures('a'), 'operator')).toBe(
      'it failed to release the account 00000000000000a1 (store/full, attempt 1); will retry',
    );
    expect(describeFailedCommands(commands.failures('a'), 'public')).toBe(
      'it failed to release an account (store/full, attempt 1); will retry',
    );
    clock.advance(999);
    expect(sent).toEqual([1]);
    clock.advance(1);
    expect(sent).toEqual([1, 2]);
    // A response to an earlier attempt is ignored.
    commands.done('a', 1);
    commands.done('a', 2, 'store/full');
    clock.advance(1999);
    expect(sent).toHaveLength(2);
    clock.advance(1);
    commands.done('a', 3);
    expect([commands.failures('a').count, describeFailedCommands(commands.failures('a'), 'operator')]).toEqual([
      0,
      null,
    ]);
    clock.advance(3_600_000);
    expect(sent).toHaveLength(3);
  });

  it('is abandoned after ten minutes, and is reported until the node registers again', () => {
    commands.give('a', seal());
    for (let turn = 0; turn < 3000; turn++) {
      const last = sent.at(-1) as number;
      commands.done('a', last, 'log/stopped');
      clock.advance(1000);
    }
    const attempts = sent.length;
    expect(attempts).toBeGreaterThan(8);
    expect(attempts).toBeLessThan(25);
    expect(commands.failures('a').first[0]).toMatchObject({ attempts, again: false });
    commands.lost('a');
    expect(commands.failures('a').count).toBe(0);
  });

  it('without a response counts as failed', () => {
    commands.give('a', seal());
    clock.advance(180_000);
    expect(commands.failures('a').first[0]?.code).toBe('unanswered');
    clock.advance(1000);
    expect(sent).toEqual([1, 2]);
  });

  it('is not resent when it is obsolete or the node is disconnected', () => {
    commands.give('a', seal());
    commands.give('a', seal('00000000000000a2'));
    commands.done('a', 1, 'x');
    commands.done('a', 2, 'x');
    expect(describeFailedCommands(commands.failures('a'), 'public')).toContain('(and 1 more)');
    isCurrent = false;
    expect(commands.failures('a').count).toBe(0);
    clock.advance(10_000);
    expect(sent).toEqual([1, 2]);
    isCurrent = true;
    isOpen = false;
    expect(commands.give('a', seal())).toBe(false);
    clock.advance(3_600_000);
    expect(commands.failures('a').count).toBe(0);
  });

  it('replaces an older command for the same account', () => {
    commands.give('a', seal());
    commands.done('a', 1, 'x');
    commands.give('a', seal());
    expect(commands.failures('a').count).toBe(0);
    commands.done('b', 2);
    commands.done('a', 2, 'y');
    expect(commands.failures('a').first[0]?.code).toBe('y');
    commands.stop();
    clock.advance(3_600_000);
    expect(sent).toEqual([1, 2]);
  });
});
