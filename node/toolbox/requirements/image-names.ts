/**
 * How BioContainers names the image of some packages, and which of the names at hand fits best. Pure.
 *
 * One package is `NAME:VERSION--BUILD`. Several are `mulled-v2-` with a hash of their names, and a hash of their versions and
 * `-BUILD` as the tag. No wrapper says the build, so a name cannot be computed: it has to be found in a list.
 */
import { createHash } from 'node:crypto';

export const BIOCONTAINERS = 'quay.io/biocontainers/';

export interface Package {
  name: string;
  version: string | undefined;
}

export interface WantedImage {
  repository: string;
  /** Undefined: any will do. */
  version: string | undefined;
}

const NAME = /^([a-z0-9_][a-z0-9._-]*):(\w[\w.-]*)$/;
/** It ends with its number, which tells it from a download under way (`…_0.part`). */
const BUILD = /^[\w.]*\d$/;
const MULLED = 'mulled-v2-';
const natural = new Intl.Collator('en', { numeric: true });

/** `packages`: one at least. */
export function wantedImage(packages: readonly Package[]): WantedImage {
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

/** The name without its build, for messages. */
export function wantedText({ repository, version }: WantedImage): string {
  return version === undefined ? repository : `${repository}:${version}`;
}

/** `NAME:TAG` of an image that a wrapper names at BioContainers' registry or at Galaxy's depot of the same images. */
export function bioContainersName(image: string): string | undefined {
  const plain = image.replace(/^(docker|https):\/\//, '');
  const place = [BIOCONTAINERS, 'depot.galaxyproject.org/singularity/'].find((one) => plain.startsWith(one));
  return place === undefined ? undefined : plain.slice(place.length);
}

/** Names by repository, so that a question costs the tags of one repository however many there are in all. */
export class ImageNames {
  private readonly tags = new Map<string, string[]>();

  /** What is no `NAME:TAG` is passed over. */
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

  /** The highest build of that version; where none is wanted, of the highest version. */
  best({ repository, version }: WantedImage): string | undefined {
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
  /** -1: it has none. */
  buildNumber: number;
}

function parseTag(text: string, separator: string): Tag | undefined {
  const at = text.lastIndexOf(separator);
  // `latest` is no version, and would come after all that are.
  if (at < 0) return text === 'latest' ? undefined : { text, version: text, buildNumber: -1 };
  const build = text.slice(at + separator.length);
  if (!BUILD.test(build)) return undefined;
  return { text, version: text.slice(0, at), buildNumber: Number(/\d+$/.exec(build)?.[0]) };
}

/** The text decides last, so that the choice does not depend on the order of a listing. */
function compareTags(a: Tag, b: Tag): number {
  return natural.compare(a.version, b.version) || a.buildNumber - b.buildNumber || natural.compare(a.text, b.text);
}

function hashOf(lines: readonly string[]): string {
  return createHash('sha1').update(lines.join('\n')).digest('hex');
}
