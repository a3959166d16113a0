import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { compareToolVersions } from '../../../../node/toolbox/version-order.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';

it.each([
  [
    'the suffixes of PEP 440',
    '1.dev0 1.0.dev4 1.0a1 1.0a2.dev4 1.0a12 1.0b1.dev4 1.0b2 1.0b2.post3.dev4 1.0b2.post3 1.0rc1 1.0',
  ],
  ['local and later versions', '1.0 1.0+abc.5 1.0+abc.7 1.0+5 1.0.post4.dev3 1.0.post4 1.0.15 1.1.dev1 1!0.1'],
  ['other spellings', 'v1.0-alpha1 1.0.B2 1.0pre3 1.0_rc4 1.0 1.0-1 1.0.rev2'],
  ['wrappers', '2.9+galaxy0 2.9+galaxy7 2.9+galaxy12 2.9.6+galaxy0 2.10 4.0.0rc1+galaxy3 4.0.0+galaxy1'],
  ['letters after a release', '2.7.2a 2.7.2b 2.7.2b+galaxy1 2.7.5b 2.7.8a 2.7.10b+galaxy3'],
  ['versions that PEP 440 cannot read', 'latest 2.1 2.1_build2 2.1_build10 2.1_custom 2.2 2018_03_09 2018_11_01'],
])('orders %s', (_, text) => {
  const versions = text.split(' ');
  for (const [index, older] of versions.entries()) {
    for (const newer of versions.slice(index + 1)) {
      expect(
        [compareToolVersions(older, newer) < 0, compareToolVersions(newer, older) > 0],
        `${older} < ${newer}`,
      ).toEqual([true, true]);
    }
  }
});

it("makes the version of a repository's latest revision the default, whatever its number", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'version-order-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const repositories = ['20180309', '1.0', '1.0a'].map((version, number) => {
    const files = join(folder, version);
    mkdirSync(files);
    writeFileSync(
      join(files, 'map.xml'),
      `<tool id="map" name="Map" version="${version}"><command>true</command></tool>`,
    );
    const revision = String(number).repeat(12);
    const record = { shed: 'https://shed.example.org', owner: 'lab', name: 'map', revision, number };
    return { ...record, installedAt: 1, fetchedBy: 'hg' as const, needs: [], files };
  });
  const deps = { datatypes: createDatatypes(), log: silentLogger };
  const toolbox = await createToolbox(deps, { folders: [], bundled: false, repositories });
  expect(toolbox.tool('shed.example.org/repos/lab/map/map')?.version).toBe('1.0a');
  expect(toolbox.tools().map(({ version }) => version)).toEqual(['1.0a', '1.0', '20180309']);
});
