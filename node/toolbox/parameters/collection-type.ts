/** Maps collection types to the types that tool parameters accept. */

export function isSampleSheetType(type: string): boolean {
  return type === 'sample_sheet' || type.startsWith('sample_sheet:');
}

/** Converts a sample sheet collection type to the list type that tools see. */
export function sampleSheetToListType(type: string): string {
  return isSampleSheetType(type) ? type.replace('sample_sheet', 'list') : type;
}

/** The sample sheet type with the structure of a list type. Undefined if there is none: a sheet cannot hold lists. */
export function listToSampleSheetType(type: string): string | undefined {
  return /^list(?::paired(?:_or_unpaired)?)?$/.test(type) ? type.replace('list', 'sample_sheet') : undefined;
}

/** Expands declared collection types to all accepted ones: in place of `paired_or_unpaired` can be a pair or a dataset. */
export function getAcceptedCollectionTypes(declared: readonly string[] = []): string[] {
  return [
    ...new Set(
      declared.flatMap((type) => [
        type,
        type.replace(/paired_or_unpaired$/, 'paired'),
        type.replace(/:paired_or_unpaired$/, ''),
      ]),
    ),
  ];
}

/** Whether a collection has single datasets where an input expects `paired_or_unpaired` collections. */
export function lacksUnpairedLevel(type: string, declared: readonly string[] = []): boolean {
  return !declared.includes(type) && declared.includes(`${type}:paired_or_unpaired`);
}
