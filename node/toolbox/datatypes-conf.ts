/** Reads the subclasses in a Galaxy `datatypes_conf.xml`. Entries for built-in datatypes have no effect. */
import { DATATYPES_PER_NODE_MAX, siteDatatypeSchema } from '../../protocol/account/kinds/site-datatypes.js';
import { defineErrors, getErrorMessage } from '../../protocol/runtime/errors.js';
import type { AdminFiles } from '../formats/admin-files.js';
import type { ConfigFileProblem } from '../formats/config-problems.js';
import { isCompositeDatatype } from '../formats/datatypes/composite.js';
import { createDatatypes } from '../formats/datatypes/datatype-registry.js';
import type { DescribedSiteDatatype } from '../formats/datatypes/site-datatypes.js';
import { childElement, childElements, parseXml, parseXmlBoolean, type XmlElement } from './wrapper/wrapper-xml.js';

export const datatypesConfErrors = defineErrors('datatypes', {
  'bad-file': {
    kind: 'bad-request',
    say: 'The datatypes in {file} cannot be read: {reason}.',
    mend: 'Correct the file, or remove it from tools.datatypesConf.',
  },
});

/** Classes of Galaxy that have no extension of their own, and the datatype that stands for each. */
const ABSTRACT_CLASSES = new Map([
  ['galaxy.datatypes.binary:CompressedArchive', 'binary'],
  ['galaxy.datatypes.images:Image', 'data'],
]);

export class DatatypesConf {
  readonly datatypes: DescribedSiteDatatype[] = [];
  readonly problems: (ConfigFileProblem & { extension: string })[] = [];
  private readonly registry = createDatatypes();
  /** Several extensions can share a class, and the most general one stands for it. */
  private readonly builtIn = this.registry.all().sort((a, b) => a.parents.length - b.parents.length);

  /** @throws `datatypes/bad-file` */
  static async read(files: readonly string[], adminFiles: AdminFiles): Promise<DatatypesConf> {
    const conf = new DatatypesConf();
    for (const file of files) {
      try {
        conf.addFile(parseXml(await adminFiles.readText(file), file));
      } catch (cause) {
        throw datatypesConfErrors('bad-file', { file, reason: getErrorMessage(cause).replace(/\.$/, '') }, { cause });
      }
    }
    return conf;
  }

  addFile(root: XmlElement): void {
    const registration = childElement(root, 'registration');
    if (registration === undefined) throw new Error('it has no <registration>');
    const entries = childElements(registration, 'datatype');
    const ownExtensions = new Map<string | undefined, string>();
    for (const { type, extension = '', subclass } of entries.map(({ attributes }) => attributes).reverse())
      if (!parseXmlBoolean(subclass, false) && this.isBuiltIn(extension)) ownExtensions.set(type, extension);
    for (const entry of entries) {
      const { type, type_extension: named, extension = '' } = entry.attributes;
      if (this.isBuiltIn(extension)) continue;
      const ofClass = this.builtIn.find(({ className }) => className === type?.replace(':', '.'))?.extension;
      this.addEntry(
        entry,
        type === undefined ? named : (ABSTRACT_CLASSES.get(type) ?? ofClass ?? ownExtensions.get(type)),
      );
    }
  }

  private isBuiltIn(extension: string): boolean {
    const known = this.registry.get(extension);
    return known !== undefined && known.base === undefined;
  }

  private addEntry(entry: XmlElement, parentName = ''): void {
    const { attributes, file, line } = entry;
    const extension = (attributes.extension ?? '').toLowerCase();
    const report = (level: 'warning' | 'note', message: string) =>
      void this.problems.push({
        level,
        file,
        line,
        entity: `datatype "${extension.slice(0, 100)}"`,
        extension,
        message,
      });
    const parent = this.registry.get(parentName);
    if (parent === undefined) {
      const remedy = 'Replace its type by type_extension="EXTENSION" of the nearest datatype, with subclass="true".';
      report(
        'warning',
        `It is left out, because this node does not have its class, and runs no Python classes. ${remedy}`,
      );
      return;
    }
    const { description, edam_format: edamFormat, edam_data: edamData } = attributes;
    const ignored = new Set(childElements(entry).map(({ name }) => `<${name}>`));
    const isComposite = ignored.has('<composite_file>') || isCompositeDatatype(parent.base ?? parent.extension);
    const common = {
      ...(parseXmlBoolean(attributes.display_in_upload, false) && !isComposite && { isUploadable: true as const }),
      ...(description && { description }),
      ...(edamFormat && { edamFormat }),
      ...(edamData && { edamData }),
    };
    const isAlias = !parseXmlBoolean(attributes.subclass, false);
    const rows: DescribedSiteDatatype[] = [
      { ...common, extension, parent: parent.extension, ...(isAlias && { isAlias }) },
    ];
    for (const suffix of attributes.auto_compressed_types?.match(/\b(gz|bz2)\b/g) ?? []) {
      const compressed = this.registry.get(`${parent.extension}.${suffix}`)?.extension ?? suffix;
      rows.push({ ...common, extension: `${extension}.${suffix}`, parent: compressed });
    }
    if (ignored.size > 0) report('note', `Its ${[...ignored].join(' and ')} has no effect.`);
    for (const row of rows) {
      // As in Galaxy, a later entry replaces an earlier one.
      const earlier = this.datatypes.findIndex((one) => one.extension === row.extension);
      if (!siteDatatypeSchema.safeParse(row).success)
        report(
          'warning',
          'It is left out. An extension has up to 64 letters, digits and "_.+-", and is neither auto nor input.',
        );
      else if (earlier >= 0) this.datatypes[earlier] = row;
      else if (this.datatypes.length < DATATYPES_PER_NODE_MAX) this.datatypes.push(row);
      else report('warning', `It is left out, because a node can declare only ${DATATYPES_PER_NODE_MAX} datatypes.`);
    }
    this.registry.site.declare(this.datatypes);
  }
}
