/** Names for the elements of a list, from the addresses of their files. Pure. */

export interface FillIdentifiers {
  fill_inner_list_identifiers: boolean;
  /** What is put behind a name that is taken; `{#}` is a number. */
  deduplication_pattern: string;
  deduplication_index_from: number;
}

const PACKED = /(?:\.zip|\.tar\.gz|\.tar|\.tgz|\.gz|\.bz2|\.bz)$/;
const PAIRS = [
  ['_1', '_2'],
  ['_R1', '_R2'],
  ['.1.fastq', '.2.fastq'],
] as const;

/** `https://example.org/reads/s1.fastq.gz?x=1`: s1. */
export function identifierOf(uri: string): string {
  const [path = ''] = uri.split(/[?#]/);
  const file = path.slice(path.lastIndexOf('/') + 1).replace(PACKED, '');
  return file.split('.')[0] ?? '';
}

/** What the names of two files have in common, without the sign that tells which of the pair each is. */
export function pairIdentifier(forward: string, reverse: string): string {
  const signs = PAIRS.find(([one, two]) => forward.includes(one) && reverse.includes(two));
  const [first, second] = signs
    ? [identifierOf(forward.replace(signs[0], '')), identifierOf(reverse.replace(signs[1], ''))]
    : [identifierOf(forward), identifierOf(reverse)];
  let end = 0;
  while (end < first.length && first[end] === second[end]) end++;
  return first.slice(0, end);
}

/** What is said stays; what is not is named by its file, and numbered where that name is taken. */
export function filledIdentifiers(
  rows: readonly { uri: string; identifier: string | null }[],
  { deduplication_pattern: pattern, deduplication_index_from: from }: FillIdentifiers,
): string[] {
  const taken = new Set<string>();
  const next = new Map<string, number>();
  return rows.map(({ uri, identifier }) => {
    const name = identifier || identifierOf(uri);
    let free = name;
    if (!identifier && taken.has(name)) {
      // A pattern without a number would give the same name for ever.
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
