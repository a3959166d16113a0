/**
 * Decides which jobs a volunteer of another release may run. Has no side effects.
 *
 * Digests compare a tool's code (toolbox/tool-digest.ts) and a job's command (work-digest.ts). What a program does while
 * and after the command runs cannot be compared in advance, so it is declared as features, each written `name/revision`.
 */

import type { VolunteerReport } from '../../../protocol/calls/volunteer.js';
import { compareVersions, OLDEST_SUPPORTED_PEER_VERSION } from '../../../protocol/wire/versions.js';
import { DATATYPE_TABLE } from '../../formats/datatypes/datatypes-table.js';
import { stripCompressionSuffix } from '../../formats/datatypes/metadata-names.js';
import { digestOfJson } from '../../toolbox/data-tables/line-files.js';

/**
 * Raise a revision with every change that could give a job another result. Choose the narrowest feature, because older
 * volunteers lose all jobs that need it. feature-revisions.test.ts compares results with those of each release.
 */
const REVISIONS = {
  /** The calls between the two. A field that the other side may ignore needs no new revision. */
  protocol: 1,
  /** A command's environment, the detection of its failure, and the collection of declared outputs. */
  run: 1,
  /** The detection of a missing or crashed program whose exit code is not the command's. */
  'program-checks': 1,
  /** The further environment of tools that are not bundled. */
  wrappers: 2,
  /** Discovered datasets and tool-provided metadata. */
  discovery: 2,
  sniffing: 2,
  'site-datatypes': 1,
  /** Assignments and outcomes with thousands of datasets. */
  'long-lists': 1,
  /** The metadata that only compressed datatypes have. */
  compressed: 1,
  'datatype-table': digestOfJson(DATATYPE_TABLE.map(({ extension, parent }) => [extension, parent])).slice(0, 12),
  /** The metadata, peek and index of a datatype and its descendants. Add a key such as `metadata:bam` to change one. */
  'metadata:data': 1,
  'metadata:tabular': 2,
  'metadata:csv': 2,
  'metadata:bam': 2,
  'metadata:unsorted.bam': 2,
  'metadata:qname_sorted.bam': 2,
  'metadata:maf': 2,
  'metadata:biom1': 2,
  'metadata:h5ad': 2,
  'metadata:loom': 2,
  'metadata:imgt.json': 2,
  'metadata:snpeffdb': 2,
  'metadata:snpsiftdbnsfp': 2,
};

export const VOLUNTEER_FEATURES: string[] = Object.entries(REVISIONS).map(([name, revision]) => `${name}/${revision}`);

const NEEDED_BY_EVERY_JOB = ['protocol', 'run', 'metadata:data'];

type VolunteerProgram = Pick<VolunteerReport, 'release' | 'features'>;

export interface JobFeatureNeeds {
  isBundled: boolean;
  /** Whether the job discovers datasets, or describes its own outputs. */
  hasDiscovery: boolean;
  hasSiteDatatypes?: boolean;
  hasLongLists?: boolean;
  /** Whether the command could succeed although one of its programs is missing or crashes. */
  canHideFault?: boolean;
  /** The outputs' datatypes with their ancestors, or `any` if the run decides on one. */
  datatypes: readonly string[] | 'any';
}

/** Whether a volunteer or sponsor of this release is too old to work with this program. */
export function isOutdatedRelease(release: string): boolean {
  return compareVersions(release, OLDEST_SUPPORTED_PEER_VERSION) < 0;
}

/** Returns why a sponsor refuses an outdated volunteer and what its owner should do, as a clause. */
export function describeOutdatedVolunteer(release: string, sponsorRelease: string): string {
  const oldest = OLDEST_SUPPORTED_PEER_VERSION;
  return `it runs release ${release}, and its sponsor admits none before ${oldest}; its owner must upgrade it to ${oldest}, or directly to ${sponsorRelease}, and start it again`;
}

/** Returns why a volunteer declines its sponsor and what must be done, as a clause. */
export function checkSponsorRelease(release: string | undefined): string | undefined {
  if (release !== undefined && !isOutdatedRelease(release)) return undefined;
  return `its sponsor runs ${release === undefined ? 'an unknown release' : `release ${release}`}, and this volunteer works for none before ${OLDEST_SUPPORTED_PEER_VERSION}; the sponsor's administrator must upgrade that node`;
}

/** Returns why a volunteer gets no jobs at all and what its owner should do, as a clause. */
export function checkVolunteerRelease(report: VolunteerProgram, sponsorRelease: string): string | undefined {
  const { release, features = [] } = report;
  if (isOutdatedRelease(release)) return describeOutdatedVolunteer(release, sponsorRelease);
  if (!listDifferences(features).some((name) => NEEDED_BY_EVERY_JOB.includes(name))) return undefined;
  const action = compareVersions(release, sponsorRelease) < 0 ? 'upgrade it to' : 'install';
  return `it runs release ${release}, and its sponsor runs ${sponsorRelease}; its owner must ${action} the sponsor's release and start it again`;
}

/** Returns why a volunteer that has passed `checkVolunteerRelease` cannot run a job, as a clause. */
export function checkJobFeatures(report: VolunteerProgram, job: JobFeatureNeeds): string | undefined {
  const lacking = listDifferences(report.features ?? []).find((name) => isNeeded(name, job));
  return (
    lacking &&
    `the job needs the feature "${lacking}", which differs in its release ${report.release}; its owner can install the sponsor's release`
  );
}

function isNeeded(
  feature: string,
  {
    isBundled,
    hasDiscovery,
    hasSiteDatatypes = false,
    hasLongLists = false,
    canHideFault = false,
    datatypes,
  }: JobFeatureNeeds,
): boolean {
  const [name, datatype = ''] = feature.split(':');
  if (name === 'wrappers') return !isBundled;
  if (name === 'program-checks') return canHideFault;
  if (name === 'site-datatypes') return hasSiteDatatypes;
  if (name === 'long-lists') return hasLongLists;
  if (name === 'discovery') return hasDiscovery;
  if (name === 'sniffing' || name === 'datatype-table') return datatypes === 'any';
  if (name === 'compressed') return datatypes === 'any' || datatypes.some((one) => stripCompressionSuffix(one) !== one);
  return name === 'metadata' && (datatypes === 'any' || datatypes.includes(datatype));
}

/** Lists the names of the features that only one side has, or that the two have in different revisions. */
function listDifferences(features: readonly string[]): string[] {
  return [
    ...VOLUNTEER_FEATURES.filter((one) => !features.includes(one)),
    ...features.filter((one) => !VOLUNTEER_FEATURES.includes(one)),
  ].map((one) => one.replace(/\/.*/s, ''));
}
