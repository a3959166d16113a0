import { expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { DatatypesConf } from '../../../../node/toolbox/datatypes-conf.js';
import { parseXml } from '../../../../node/toolbox/wrapper/wrapper-xml.js';

const conf = new DatatypesConf();
conf.addFile(
  parseXml(
    `<datatypes><registration>
      <datatype extension="bed" type="galaxy.datatypes.text:Html" subclass="true"/>
      <datatype extension="Plate" type="galaxy.datatypes.tabular:Tabular" subclass="True" auto_compressed_types="gz" mimetype="text/html"/>
      <datatype extension="plate96" type_extension="plate" subclass="true"><converter file="a.xml"/></datatype>
      <datatype extension="sheet" type="galaxy.datatypes.tabular:Tabular"/>
      <datatype extension="mapped" type="galaxy.datatypes.binary:Bam" subclass="true"/>
      <datatype extension="coded" type="galaxy.datatypes.lab:Coded"/>
      <datatype extension="a;b" type_extension="txt"/>
      <datatype extension="auto" type_extension="txt"/>
    </registration></datatypes>`,
    'datatypes_conf.xml',
  ),
);
const datatypes = createDatatypes();
datatypes.site.declare(conf.datatypes);

it.each([
  ['tabular', 'plate', true],
  ['plate', 'tabular', false],
  ['plate', 'plate96', true],
  ['sheet', 'bed', true],
  ['tabular.gz', 'plate.gz', true],
  ['tabular', 'plate.gz', false],
  ['unsorted.bam', 'mapped', true],
  ['html', 'bed', false],
])('an input of %s accepts %s: %s', (format, extension, isAccepted) => {
  expect(datatypes.accepts([format], extension)).toBe(isAccepted);
});

it('reports what has no effect, and lets no entry choose how a browser treats a file', () => {
  const problems = conf.problems.map(({ extension, level }) => `${extension} ${level}`);
  expect(problems).toEqual(['plate96 note', 'coded warning', 'a;b warning', 'auto warning']);
  expect(datatypes.get('plate')?.mimetype).toBe('text/plain');
});

it("takes a job's datatypes, unless they mean something else here or for another job", () => {
  const lender = createDatatypes();
  const sent = datatypes.site.select(['plate96', 'txt']);
  const other = [{ extension: 'plate', parent: 'fasta' }];
  expect([lender.site.borrow(sent), lender.site.borrow(other, sent)]).toEqual([undefined, 'plate']);
  expect([lender.get('plate96')?.base, lender.site.listDeclared()]).toEqual(['tabular', []]);
  expect(datatypes.site.borrow(other)).toBe('plate');
  lender.site.borrow([{ extension: 'loop', parent: 'loop' }]);
  expect(lender.get('loop')).toBeUndefined();
});
