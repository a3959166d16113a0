import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { OneNode } from '../../../bench/members/one-node.js';
import { scratchFolder } from '../../../support/processes.js';

describe('a node among two hundred, without the coordinator', () => {
  const scratch = scratchFolder();
  let node: OneNode;
  beforeEach(async () => {
    node = await OneNode.start(200, join(scratch.path, 'peers.json'));
  });
  afterEach(() => node.stop());
  afterAll(() => scratch.remove());

  it('walks its members a few times for two hundred changes, and never at rest', async () => {
    const walks = vi.spyOn(node.book, 'list');
    for (const said of node.announcements(199)) node.hear(said);
    for (let second = 0; second < 3; second++) await node.pass(1000);
    expect(walks.mock.calls.length).toBeLessThan(10);
    walks.mockClear();
    for (let second = 0; second < 10; second++) await node.pass(1000);
    expect(walks).not.toHaveBeenCalled();
  });

  it('takes its contacts from members that it knows by their announcements alone', async () => {
    for (const said of node.announcements(199)) node.hear(said);
    await node.pass(200);
    expect(node.book.contacts.contacts.size).toBe(50);
  });
});
