/** Tests the handling of SIGTERM, as specified in docs/operate/draining.md and by `network.onTerminate`. */
import { describe, expect, it } from 'vitest';
import { chooseSigtermAction, type SigtermContext } from '../../../../node/network/shutdown.js';

const MEMBER: SigtermContext = {
  isMember: true,
  isGoingAway: false,
  drain: 'serving',
  configured: null,
  folderDefault: 'away',
};

describe('SIGTERM', () => {
  it.each<[string, Partial<SigtermContext>, string]>([
    ['stops a standalone node, whatever is configured', { isMember: false, configured: 'drain' }, 'stop'],
    ['shuts a member down temporarily by default', {}, 'away'],
    ['drains a member whose folder has no default', { folderDefault: undefined }, 'drain'],
    ['prefers the option to the default of the folder', { configured: 'drain' }, 'drain'],
    ['follows the option in a folder without a default', { configured: 'away', folderDefault: undefined }, 'away'],
    ['interrupts a drain in away mode', { drain: 'draining' }, 'interrupt'],
    ['lets a drain continue in drain mode', { drain: 'draining', configured: 'drain' }, 'drain'],
    ['ends with the result of a finished drain, even in away mode', { drain: 'drained' }, 'drain'],
    ['starts no drain on a node that is already going away', { isGoingAway: true, configured: 'drain' }, 'away'],
  ])('%s', (_name, state, action) => {
    expect(chooseSigtermAction({ ...MEMBER, ...state })).toBe(action);
  });
});
