import { expect, it } from 'vitest';
import { findCopyGap } from '../../../../node/commands/export/copies.js';
import type { ExportContext } from '../../../../node/commands/export/manifest.js';
import type { AccountView, DatasetRecord } from '../../../../protocol/account/records.js';

const FILES = [{ role: 'primary', path: '', blob: 'b', size: 1 }];

function buildView(account: string, records: Record<string, object>): AccountView {
  const copyGuard = { getCurrent: () => undefined, getAccess: () => 'open', isManager: () => false };
  return { account, copyGuard, get: (kind: string) => records[kind] } as unknown as AccountView;
}

it.each([
  ['has its file', 'ada', FILES, 'omitted'],
  ['is held by a user who does not control it', 'libraries', FILES, 'omitted'],
  ['has no file', 'ada', [], 'problem'],
])('reports a controlled copy whose original %s', async (_case, owner, files, type) => {
  const control = { owner, original: 'original', access: [['role']], manage: [] };
  const copy = { id: 'copy', control, content: { files: FILES } } as unknown as DatasetRecord;
  const ada = buildView('ada', { dataset: { history: 'history', content: { files } }, history: {} });
  const homed = { view: async (account: string) => (account === 'ada' ? ada : undefined) };
  const deps = { ownerOf: async () => 'ada', isErased: () => false, accounts: { homed } };
  const context = { deps, libraries: [], request: {} } as unknown as ExportContext;
  expect(await findCopyGap(context, buildView('ben', { dataset: copy }), copy)).toMatchObject({ type });
});
