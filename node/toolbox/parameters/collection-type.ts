/** Maps collection types to the types that tool parameters accept. */

export function isSheetType(type: string): boolean {
  return type === 'sample_sheet' || type.startsWith('sample_sheet:');
}

/** For tools a sample sheet is a list. */
export function asList(type: string): string {
  return isSheetType(type) ? type.replace('sample_sheet', 'list') : type;
}
