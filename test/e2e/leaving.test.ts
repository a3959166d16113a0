/** A page at its node's own address keeps its work when that node leaves, and the address with it. */
import { describe } from 'vitest';
import { defineLeavingSteps } from './leaving-steps.js';

describe("a page at its node's own address", () =>
  defineLeavingSteps('leaving', true, [
    { departure: 'drain', uploader: 'dialog', moment: 'pause', editors: ['tool form'] },
    { departure: 'away', uploader: 'panel', moment: 'claim', editors: ['run form'] },
    { departure: 'kill', uploader: 'dialog', moment: 'claim', editors: ['page editor'] },
    { departure: 'revoke', uploader: 'panel', moment: 'chunk', editors: ['workflow editor'] },
  ]));
