import { expect, it } from 'vitest';
import { render } from '../../../../fixtures/node/toolbox/cheetah/render.js';

it('a search in a long list of texts follows every change of that list', () => {
  const changes = [
    'pass',
    "silent $all.append('x')",
    "set $all[100] = 'y'",
    'silent $all.append(1)',
    "silent $all.insert(0, 'x')",
  ];
  const lines = changes.map((change) => `#${change}\n\${'x' in $all} \${'y' in $all}\n`);
  expect(render(`#set $all = [str($n) for $n in range(100)]\n${lines.join('')}`)).toBe(
    'False False\nTrue False\nFalse True\nFalse True\nTrue True\n',
  );
});
