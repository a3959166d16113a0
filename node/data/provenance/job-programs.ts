/**
 * Names the programs and versions that a job really ran, for every export. No I/O.
 *
 * A wrapper's own version and the versions that it requires are declarations, so neither stands in for a version that
 * is unknown.
 */
import { z } from 'zod';
import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import { IMAGE_PROGRAMS } from '../../toolbox/requirements/pinned-versions.js';
import { redactNodePaths } from '../datasets/command-line.js';
import { clipText } from '../datasets/outcome-size.js';

export const UNKNOWN_VERSION = 'unknown';
const REPORTED_CHARS_MAX = 300;

const text = z.string().max(512);

/** What a job ran, in the form that archives have too. */
export const ranSoftwareSchema = z.object({
  /** The wrapper's packages. `source` says how they were provided: `conda`, `path`, `container` or `environment`. */
  programs: z.array(z.object({ name: text, version: text, source: text })).max(100),
  /** The container's image. */
  image: text.optional(),
  /** What the wrapper's version command printed, on one line. */
  reported: text.optional(),
});
export type RanSoftware = z.output<typeof ranSoftwareSchema>;
export type RanProgram = RanSoftware['programs'][number];

type RecordedProgram = NonNullable<JobOutcome['programs']>[number];

/** Returns undefined if the job has recorded nothing, as that of an upload or of a wrapper without requirements. */
export function getRanSoftware({ outcome }: Pick<JobRecord, 'outcome'>): RanSoftware | undefined {
  const recorded = outcome?.programs ?? [];
  const image = recorded.find(({ by }) => by === 'container')?.source;
  const reported = clipText(
    redactNodePaths(outcome?.toolVersion ?? '')
      .replace(/[\s\p{Cc}]+/gu, ' ')
      .trim(),
    REPORTED_CHARS_MAX,
  );
  // A wrapper that names only an image is recorded under its own name.
  const packages = recorded.filter(
    ({ by, exact, version, found }) => by !== 'container' || !exact || (version ?? found),
  );
  if (recorded.length === 0 && reported === '') return undefined;
  return { programs: packages.map(toRanProgram), ...(image && { image }), ...(reported && { reported }) };
}

function toRanProgram({ name, version, found, exact, by, source = '' }: RecordedProgram): RanProgram {
  // BioContainers tags the image of one package with that package's version and build.
  const [, imageName, tagged] = (by === 'container' && /([^/:]+):([^/:]+?)--[^/:]+$/.exec(source)) || [];
  return {
    name: name.startsWith(IMAGE_PROGRAMS) ? 'programs' : name,
    version: found ?? (imageName === name ? tagged : undefined) ?? (exact ? version : undefined) ?? UNKNOWN_VERSION,
    source: by,
  };
}

/** Returns the fields of an imported job's outcome from which `getRanSoftware` gives `software` again. */
export function toOutcomeSoftware({
  programs,
  image,
  reported,
}: RanSoftware): Pick<JobOutcome, 'programs' | 'toolVersion'> {
  const recorded = programs.map(
    ({ name, version, source: by }): RecordedProgram => ({
      ...{ name, by, exact: false },
      ...(version !== UNKNOWN_VERSION && { found: version }),
      ...(by === 'container' && image && { source: image }),
    }),
  );
  if (recorded.length === 0 && image) recorded.push({ name: image, by: 'container', source: image, exact: true });
  return { ...(recorded.length > 0 && { programs: recorded }), ...(reported && { toolVersion: reported }) };
}

const SOURCE_PHRASES = new Map([
  ['conda', 'from conda'],
  ['path', 'installed on the machine'],
  ['environment', "from the site's set-up"],
]);

/** Returns a phrase such as `samtools 1.20 (from conda), whose version command printed "1.20"`. */
export function describeRanSoftware(software: RanSoftware | undefined): string {
  const { programs = [], image, reported } = software ?? {};
  const named = programs.map(({ name, version, source }) => {
    const place = SOURCE_PHRASES.get(source);
    return `${name} ${version === UNKNOWN_VERSION ? 'of unknown version' : version}${place ? ` (${place})` : ''}`;
  });
  const subject = named.join(', ') || (image ? 'the programs' : reported ? 'programs' : 'programs of unknown version');
  const versions = reported ? `${subject === 'programs' ? '' : ','} whose version command printed "${reported}"` : '';
  return `${subject}${image ? ` in the image ${image}` : ''}${versions}`;
}
