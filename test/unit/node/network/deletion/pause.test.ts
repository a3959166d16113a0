import { describe, expect, it } from 'vitest';
import { isBlobDeletionPaused } from '../../../../../node/network/deletion/pause.js';

describe('deletion of blobs', () => {
  it('runs on a standalone node', () => {
    expect(isBlobDeletionPaused({ drain: 'serving', isMember: false, isAlone: true })).toBe(false);
  });

  it('pauses on a member until its network client has started', () => {
    expect(isBlobDeletionPaused({ drain: 'serving', isMember: true, isAlone: true })).toBe(true);
    expect(isBlobDeletionPaused({ drain: 'serving', isMember: true, isAlone: false })).toBe(false);
  });

  it.each(['draining', 'drained'] as const)('pauses on a node that is %s', (drain) => {
    expect(isBlobDeletionPaused({ drain, isMember: true, isAlone: false })).toBe(true);
  });
});
