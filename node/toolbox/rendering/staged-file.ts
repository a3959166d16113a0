/** Describes where a tool should link a dataset and its indexes, in the form that Galaxy gives to wrappers. */

const INDEX_ENDINGS: Readonly<Record<string, string>> = {
  bam_index: 'bai',
  bam_csi_index: 'csi',
  cram_index: 'crai',
  tabix_index: 'tbi',
  bcf_index: 'csi',
};
const FILE_NAME_MAX = 254;

export interface StagedFileSource {
  path: string;
  extension: string;
  metadataPath(name: string): string | undefined;
}

/** Returns the ending of a dataset's file name, which differs from its datatype for compressed VCF. */
export function getFileEnding(extension: string): string {
  return extension === 'vcf_bgzip' ? 'vcf.gz' : extension;
}

export function listIndexFiles({ metadataPath }: StagedFileSource): [ending: string, path: string][] {
  return Object.entries(INDEX_ENDINGS).flatMap(([name, ending]) => {
    const path = metadataPath(name);
    return path === undefined ? [] : [[ending, path]];
  });
}

/** `identifiers`, from the outermost collection inwards, form the staging path. They lose slashes and leading dots. */
export function describeStagedFile(
  source: StagedFileSource,
  identifiers: readonly string[],
  invalid: readonly string[] = ['/'],
) {
  const ending = getFileEnding(source.extension);
  const lengthMax = FILE_NAME_MAX - ending.length;
  const names = identifiers.map((identifier) => {
    const plain = identifier.replaceAll('\u0000', '').replace(/^\.+/, '');
    const name = invalid.reduce((text, char) => text.replaceAll(char, '_'), plain);
    return name.length > lengthMax ? `${name.slice(0, lengthMax - 2)}..` : name;
  });
  const staging = `${names.join('/')}.${ending}`;
  return {
    element_identifier: [...identifiers],
    ext: ending,
    staging_path: staging,
    source_path: source.path,
    metadata_files: listIndexFiles(source).map(([index, path]) => ({
      staging_path: `${staging}.${index}`,
      source_path: path,
    })),
  };
}
