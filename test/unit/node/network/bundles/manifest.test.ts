import { describe, expect, it } from 'vitest';
import {
  parseBundleManifest,
  summarizeBundleManifest,
  type ToolOrDataBundleManifest,
} from '../../../../../node/network/bundles/manifest.js';
import { hashSmallBlob } from '../../../../../protocol/blobs/manifest.js';
import { signToolOrDataBundle, verifyBundleSignature } from '../../../../../protocol/trust/bundle.js';
import { issueMemberCredential } from '../../../../../protocol/trust/credential.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';

const { blob } = hashSmallBlob(Buffer.from('ACGT'));
const file = (path: string, more = {}) => ({ path, blob, size: 4, isExecutable: false, ...more });
const data = (more = {}) => ({
  kind: 'data',
  table: 'twobit',
  key: 'g1',
  digest: 'digest',
  columns: Object.entries({ value: 0, path: 1 }),
  lines: [['g1', { path: 'g1.2bit', endsWithSlash: false }]],
  files: [file('g1.2bit')],
  ...more,
});
const tool = (...files: object[]) => ({ kind: 'tool', tools: [{ id: 'mapper', version: '1' }], files });
const repository = (more = {}) => ({
  kind: 'repository',
  repository: {
    shed: 'https://shed.example',
    owner: 'iuc',
    name: 'bwa',
    revision: '0123456789ab',
    number: 0,
    needs: [],
    ...more,
  },
  files: [],
});
const summaryOf = (manifest: object) => ({
  ...summarizeBundleManifest(manifest as ToolOrDataBundleManifest),
  id: blob,
  manifestBytes: 1,
});
const read = (manifest: object, signed = {}) =>
  parseBundleManifest(JSON.stringify(manifest), { ...summaryOf(manifest), ...signed });
const invalid = expect.objectContaining({ code: 'bundle/invalid' });

describe("a peer's manifest", () => {
  it.each([data(), tool(file('a/b.xml')), repository()])('of the kind $kind is read', (manifest) => {
    expect(read(manifest)).toEqual(manifest);
  });

  it.each(['/a', '../a', 'a/../../b', 'a//b', './a', '', 'a\nb', 'a\0', `${'a/'.repeat(24)}a`])(
    'cannot have the path %j',
    (path) => {
      expect(() => read(tool(file(path)))).toThrow(invalid);
      expect(() => read(data({ lines: [['g1', { path, endsWithSlash: false }]] }))).toThrow(invalid);
    },
  );

  it.each(['/srv/other', '$__HERE__/other', '../other', 'a,/srv/other', 'a\tb', 'a\nhg38'])(
    'cannot have the field %j',
    (field) => {
      expect(() => read(data({ lines: [['g1', field]] }))).toThrow(invalid);
    },
  );

  it.each(
    Object.entries({
      'a link': tool(file('a', { link: 'b' })),
      'one path twice': tool(file('a'), file('a')),
      'a file that is also a folder': tool(file('a'), file('a/b')),
      'two sizes for one blob': data({ files: [file('a', { size: 2 ** 40 }), file('b')] }),
      'a negative size': tool(file('a', { size: -1 })),
      'more than 2 GiB of code': tool(file('a', { size: 2 ** 31 + 1 })),
      'too many files': tool(...Array.from({ length: 20_001 }, (_, index) => file(`f${index}`))),
      'a line of another key': data({ lines: [['hg38', 'x']] }),
      'a short line': data({ lines: [['g1']] }),
      'a path as its table': data({ table: '../x' }),
      'a path as its owner': repository({ owner: '..' }),
    }),
  )('is rejected with %s', (_what, manifest) => expect(() => read(manifest)).toThrow(invalid));

  it.each([{ isCode: false }, { bytes: 1 }, { name: 'data:twobit/g1' }])(
    'is rejected if its signed summary has %j',
    (signed) => {
      expect(() => read(tool(file('a')), signed)).toThrow(invalid);
    },
  );

  it('counts as code if a shell could execute part of a data table row', () => {
    const isCode = (field: string) => summaryOf(data({ lines: [['g1', field]] })).isCode;
    expect(['Human (GRCh38/hg38)', "x'; true", '$(true)'].map(isCode)).toEqual([false, true, true]);
  });
});

it("a signature is valid only with the signer's own credential for this network, even an expired one", async () => {
  const [coordinator, node, other] = await Promise.all([NodeKey.generate(), NodeKey.generate(), NodeKey.generate()]);
  const check = (signer: NodeKey, issuer: NodeKey, network = 'net') => {
    const { token } = issueMemberCredential(
      issuer,
      { network, peerId: node.peerId, name: 'Uppsala', nodeNumber: 1, location: null },
      0,
    );
    return verifyBundleSignature(signToolOrDataBundle(signer, token, summaryOf(data())), {
      network: 'net',
      coordinator: coordinator.peerId,
    });
  };
  expect(check(node, coordinator)).toMatchObject({ institution: 'Uppsala', name: 'data:twobit/g1' });
  expect(() => check(other, coordinator)).toThrow(expect.objectContaining({ code: 'trust/wrong-signer' }));
  expect(() => check(node, node)).toThrow(expect.objectContaining({ code: 'trust/wrong-signer' }));
  expect(() => check(node, coordinator, 'other')).toThrow(expect.objectContaining({ code: 'trust/wrong-network' }));
});
