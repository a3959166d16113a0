import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { MembershipBenchNode } from '../../../bench/members/one-node.js';
import { scratchFolder } from '../../../support/processes.js';

describe('a node among two hundred, without the coordinator', () => {
  const scratch = scratchFolder();
  let node: MembershipBenchNode;
  beforeEach(async () => {
    node = await MembershipBenchNode.start(200, join(scratch.path, 'peers.json'));
  });
  afterEach(() => node.stop());
  afterAll(() => scratch.remove());

  it('scans its members only a few times for two hundred changes, and never when idle', async () => {
    const scans = vi.spyOn(node.book, 'list');
    for (const announcement of node.announcements(199)) node.hear(announcement);
    for (let second = 0; second < 3; second++) await node.pass(1000);
    expect(scans.mock.calls.length).toBeLessThan(10);
    scans.mockClear();
    for (let second = 0; second < 10; second++) await node.pass(1000);
    expect(scans).not.toHaveBeenCalled();
  });

  it('chooses contacts among members that it knows only from their announcements', async () => {
    for (const announcement of node.announcements(199)) node.hear(announcement);
    await node.pass(200);
    expect(node.book.contacts.contacts.size).toBe(50);
  });
});
