/**
 * Computes BioContainers image names and finds the best match among local images. No I/O.
 * One package is `NAME:VERSION--BUILD`. Several are `mulled-v2-` plus a hash of their names, tagged with a hash of
 * their versions and `-BUILD`. Wrappers do not specify the build, so the full name must be found in a listing.
 */
import { createHash } from 'node:crypto';

export const BIOCONTAINERS_PREFIX = 'quay.io/biocontainers/';

export interface RequiredToolPackage {
  name: string;
  version: string | undefined;
}

export interface BioContainersImageQuery {
  repository: string;
  /** The required version. Undefined accepts any. */
  version: string | undefined;
}

const NAME = /^([a-z0-9_][a-z0-9._-]*):(\w[\w.-]*)$/;
/** A build string. It ends with a digit, which excludes partial downloads (`…_0.part`). */
const BUILD = /^[\w.]*\d$/;
const MULLED = 'mulled-v2-';
const natural = new Intl.Collator('en', { numeric: true });

/** Computes the BioContainers repository and version for a non-empty list of packages. */
export function getImageQueryForPackages(packages: readonly RequiredToolPackage[]): BioContainersImageQuery {
  const sorted = packages
    .map(({ name, version }) => ({ name: name.toLowerCase(), version }))
    .sort((a, b) => Number(a.name > b.name) - Number(a.name < b.name));
  const [first] = sorted;
  if (first !== undefined && sorted.length === 1) return { repository: first.name, version: first.version };
  const hasVersion = sorted.some(({ version }) => version !== undefined);
  return {
    repository: `${MULLED}${hashOf(sorted.map(({ name }) => name))}`,
    version: hasVersion ? hashOf(sorted.map(({ version }) => version ?? 'null')) : undefined,
  };
}

/** Formats an image name without its build, for messages. */
export function formatImageQuery({ repository, version }: BioContainersImageQuery): string {
  return version === undefined ? repository : `${repository}:${version}`;
}

/**
 * Extracts `NAME:TAG` from an image in the BioContainers registry or Galaxy's depot mirror. Undefined for other images.
 */
export function bioContainersName(image: string): string | undefined {
  const plain = image.replace(/^(docker|https):\/\//, '');
  const place = [BIOCONTAINERS_PREFIX, 'depot.galaxyproject.org/singularity/'].find((one) => plain.startsWith(one));
  return place === undefined ? undefined : plain.slice(place.length);
}

/** An index of image tags by repository, so that a lookup only scans the tags of one repository. */
export class ContainerImageTagIndex {
  private readonly tags = new Map<string, string[]>();

  /** Adds an image name. Names that are not of the form `NAME:TAG` are ignored. */
  add(name: string): void {
    const [, repository, tag] = NAME.exec(name) ?? [];
    if (repository === undefined || tag === undefined) return;
    const known = this.tags.get(repository);
    if (known === undefined) this.tags.set(repository, [tag]);
    else known.push(tag);
  }

  has(name: string): boolean {
    const [, repository = '', tag = ''] = NAME.exec(name) ?? [];
    return this.tags.get(repository)?.includes(tag) ?? false;
  }

  /**
   * Returns the image with the highest build of the requested version, or of the highest version if none is requested.
   */
  best({ repository, version }: BioContainersImageQuery): string | undefined {
    let best: Tag | undefined;
    for (const text of this.tags.get(repository) ?? []) {
      if (version !== undefined && !text.startsWith(version)) continue;
      const tag = parseTag(text, repository.startsWith(MULLED) ? '-' : '--');
      if (tag === undefined || (version !== undefined && tag.version !== version)) continue;
      if (best === undefined || compareTags(tag, best) > 0) best = tag;
    }
    return best && `${repository}:${best.text}`;
  }
}

interface Tag {
  text: string;
  version: string;
  /** The tag's build number, or -1 if it has none. */
  buildNumber: number;
}

function parseTag(text: string, separator: string): Tag | undefined {
  const at = text.lastIndexOf(separator);
  // Skip `latest`: it is not a version, and would sort after all real ones.
  if (at < 0) return text === 'latest' ? undefined : { text, version: text, buildNumber: -1 };
  const build = text.slice(at + separator.length);
  if (!BUILD.test(build)) return undefined;
  return { text, version: text.slice(0, at), buildNumber: Number(/\d+$/.exec(build)?.[0]) };
}

/** Orders tags by version, build number and finally text, so that the result does not depend on listing order. */
function compareTags(a: Tag, b: Tag): number {
  return natural.compare(a.version, b.version) || a.buildNumber - b.buildNumber || natural.compare(a.text, b.text);
}

function hashOf(lines: readonly string[]): string {
  return createHash('sha1').update(lines.join('\n')).digest('hex');
}
