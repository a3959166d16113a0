import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { PUBLIC_NODE_CHECKLIST, type PublicNodeChecklistInput } from '../../../bin/doctor/public-checklist.js';
import { NODE_OPTIONS } from '../../../node/options.js';
import { loadConfig } from '../../../protocol/runtime/config/config.js';

const now = Date.UTC(2026, 0, 10);
const source = { id: 'runs', label: 'Runs', folder: '/srv/runs' };
const READY = {
  publicUrl: 'https://galaxy.example',
  trustedProxies: ['127.0.0.1/32'],
  allowRegistration: false,
  'accounts.termsUrl': 'https://galaxy.example/terms',
  'jobs.walltimeMinutes': 60,
  'uploads.fileSources': [{ ...source, groups: ['Lab'] }],
};

function unmet(flags: object, change: Partial<PublicNodeChecklistInput> = {}): string[] {
  const options = loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: 'X_', flags: { ...READY, ...flags } });
  const input = {
    options,
    isRoot: false,
    quotaBytes: 1e9,
    backups: { lastBackupAt: now, lastSeparateBackupAt: now },
    now,
    network: undefined,
    ...change,
  };
  return Object.entries(PUBLIC_NODE_CHECKLIST).flatMap(([name, assess]) =>
    assess(input).level === 'ok' ? [] : [name],
  );
}

it('a prepared node passes every check, even if users reach it only through its coordinator', () => {
  expect(unmet({})).toEqual([]);
  const network = { url: 'https://network.example' };
  expect(unmet({ publicUrl: null, trustedProxies: [] }, { network })).toEqual([]);
});

it('shows the default quota in the units in which it was set', () => {
  const options = loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: 'X_', flags: {} });
  const input = {
    options,
    isRoot: false,
    quotaBytes: 250 * 2 ** 30,
    backups: { lastBackupAt: now, lastSeparateBackupAt: now },
    now,
    network: undefined,
  };
  expect(JSON.stringify(PUBLIC_NODE_CHECKLIST.quota?.(input))).toContain('250.0 GB');
});

it.each<[string, object, Partial<PublicNodeChecklistInput>?]>([
  ['HTTPS', { publicUrl: 'http://galaxy.example' }],
  ['HTTPS', { listen: '0.0.0.0:8080' }],
  ['HTTPS', { trustedProxies: [] }],
  ['system user', {}, { isRoot: true }],
  ['privacy', { 'sharing.readById': true }],
  ['sign-up', { allowRegistration: true, 'accounts.emailDomains': ['uni.example'] }],
  ['sign-up', { requireLogin: false }],
  ['terms', { 'accounts.termsUrl': null }],
  ['quota', {}, { quotaBytes: null }],
  ['run time', { 'jobs.walltimeMinutes': null }],
  ['file sources', { 'uploads.fileSources': [source] }],
  ['exposure', { masterApiKey: 'a-key-of-sixteen-characters' }],
  ['backup', {}, { backups: { lastBackupAt: now, lastSeparateBackupAt: Date.UTC(2026, 0, 1) } }],
  ['backup', {}, { backups: { lastBackupAt: now, lastSeparateBackupAt: null } }],
])('"%s" is not met with %j %j', (name, flags, change = {}) => {
  expect(unmet(flags, change)).toEqual([name]);
});

it('the manual lists the same checks', () => {
  const rows = readFileSync('docs/operate/public-checklist.md', 'utf8').matchAll(/^\| ([^|]+) \|/gm);
  expect(Array.from(rows, ([, name]) => name)).toEqual([
    'check',
    ...Object.keys(PUBLIC_NODE_CHECKLIST),
    'job isolation',
  ]);
});
