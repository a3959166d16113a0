/** A page at the network's address keeps its work when its node leaves. */
import { describe } from 'vitest';
import { defineLeavingSteps } from './leaving-steps.js';

describe("a page at the network's address", () =>
  defineLeavingSteps('leaving-proxied', false, [
    { departure: 'drain', uploader: 'panel', moment: 'chunk', editors: ['page editor'] },
    { departure: 'away', uploader: 'dialog', moment: 'chunk', editors: ['workflow editor'] },
    { departure: 'kill', uploader: 'dialog', moment: 'claim', editors: ['run form'] },
    { departure: 'revoke', uploader: 'panel', moment: 'chunk', editors: ['tool form'] },
  ]));
