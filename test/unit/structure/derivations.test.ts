/** Checks that no code creates a dataset without deriving its restrictions (node/data/sharing/derivation.ts). */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { DATASET_DERIVATIONS } from '../../../node/data/sharing/derivation.js';
import { packageRoot } from '../../../protocol/runtime/package.js';

const sources = new Map(
  readdirSync(join(packageRoot(), 'node'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => [file, readFileSync(join(packageRoot(), 'node', file), 'utf8')]),
);

/** Matches the entry type anywhere but in a comparison, a type argument or a comment. */
const CREATION = /(?<![=!]== |<|`)'dataset\.created'/;
const DERIVATION = /\b(deriveDatasetAccess|addInheritedDatasetPermissions|applyArchiveAccess|withArchiveAccess)\(/;

/** The files that build datasets without roles, with the functions whose callers must derive them. */
const UNFINISHED_BUILDERS: Record<string, string[]> = {
  'jobs/submit/submission.ts': ['planSubmission', 'planUploadJob'],
  'jobs/submit/conversions.ts': ['planConversion'],
  'jobs/submit/replacement.ts': ['planFailedJobReplacement'],
  'jobs/outputs/discovered-list.ts': ['buildDiscoveredOutputEntries'],
  'data/model-store/import.ts': [
    'generateHistoryImport',
    'generateItemImport',
    'buildDatasetImportDrafts',
    'buildImportedDatasetPayload',
  ],
  'workflows/invocations/import.ts': ['generateInvocationImport'],
};

const EXEMPTIONS: Record<string, string> = {
  'accounts/url-secrets/sealed-drafts.ts': 'seals a field of an entry that another file built',
  'data/datasets/content-files.ts': 'shortens the list of files in an entry that another file built',
  'data/libraries/import.ts': 'has no source dataset, and a library has no default roles',
  'data/sharing/copy-control.ts': 'restates fields of an existing dataset, whose roles stay',
  'import/records/dataset-rows.ts': 'requires the roles that the dataset had on the old Galaxy server',
  'network/homes/merges.ts': 'only reads entries',
};

it('every file that creates datasets derives their roles, or leaves that to callers that do', () => {
  const builders = new RegExp(`\\b(${Object.values(UNFINISHED_BUILDERS).flat().join('|')})\\(`);
  const underived = [...sources]
    .filter(([, text]) => (CREATION.test(text) || builders.test(text)) && !DERIVATION.test(text))
    .map(([file]) => file);
  expect(underived.sort()).toEqual(Object.keys({ ...UNFINISHED_BUILDERS, ...EXEMPTIONS }).sort());
});

it('every listed kind of derivation is used', () => {
  const texts = [...sources.values()].filter((text) => /[dD]erivation/.test(text));
  const isUsed = (kind: string) => texts.some((text) => new RegExp(`'${kind}'(?!: ')`).test(text));
  expect(Object.keys(DATASET_DERIVATIONS).filter((kind) => !isUsed(kind))).toEqual([]);
});
