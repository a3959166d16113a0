/** Derives the element identifiers of a list from the URLs of its files. No I/O. */

export interface ElementIdentifiersFromUrlsOptions {
  fill_inner_list_identifiers: boolean;
  /** Suffix appended to a duplicate identifier; `{#}` is replaced by a number. */
  deduplication_pattern: string;
  deduplication_index_from: number;
}

const COMPRESSION_SUFFIX = /(?:\.zip|\.tar\.gz|\.tar|\.tgz|\.gz|\.bz2|\.bz)$/;
const PAIRS = [
  ['_1', '_2'],
  ['_R1', '_R2'],
  ['.1.fastq', '.2.fastq'],
] as const;

/** Returns a URL's file name without extensions: `https://example.org/reads/s1.fastq.gz?x=1` gives `s1`. */
export function deriveIdentifierFromUri(uri: string): string {
  const [path = ''] = uri.split(/[?#]/);
  const file = path.slice(path.lastIndexOf('/') + 1).replace(COMPRESSION_SUFFIX, '');
  return file.split('.')[0] ?? '';
}

/** Returns the common prefix of a pair's file names, without forward/reverse markers such as `_R1`. */
export function derivePairIdentifier(forward: string, reverse: string): string {
  const markers = PAIRS.find(([one, two]) => forward.includes(one) && reverse.includes(two));
  const [first, second] = markers
    ? [
        deriveIdentifierFromUri(forward.replace(markers[0], '')),
        deriveIdentifierFromUri(reverse.replace(markers[1], '')),
      ]
    : [deriveIdentifierFromUri(forward), deriveIdentifierFromUri(reverse)];
  let end = 0;
  while (end < first.length && first[end] === second[end]) end++;
  return first.slice(0, end);
}

/** Fills in missing identifiers from file names, numbering duplicates. Given identifiers are not changed. */
export function fillMissingIdentifiers(
  rows: readonly { uri: string; identifier: string | null }[],
  { deduplication_pattern: pattern, deduplication_index_from: from }: ElementIdentifiersFromUrlsOptions,
): string[] {
  const taken = new Set<string>();
  const next = new Map<string, number>();
  return rows.map(({ uri, identifier }) => {
    const name = identifier || deriveIdentifierFromUri(uri);
    let free = name;
    if (!identifier && taken.has(name)) {
      // Without a number in the pattern, the loop below would never find an unused name.
      const numbered = pattern.includes('{#}') ? pattern : `${pattern}{#}`;
      let index = next.get(name) ?? from;
      do free = `${name}${numbered.replace('{#}', String(index++))}`;
      while (taken.has(free));
      next.set(name, index);
    }
    taken.add(free);
    return free;
  });
}
