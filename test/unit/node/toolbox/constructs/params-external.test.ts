/** Tests the parts of a wrapper that refer to other sites, or to files in tool-data. */
import { expect, it } from 'vitest';
import { parseDatasetValidator } from '../../../../../node/toolbox/parameters/dataset-validator.js';
import { parseDynamicOptions } from '../../../../../node/toolbox/parameters/options-xml.js';
import type { ToolInputDataset } from '../../../../../node/toolbox/tool.js';
import { readTool } from '../../../../../node/toolbox/wrapper/wrapper.js';
import { parseXml } from '../../../../../node/toolbox/wrapper/wrapper-xml.js';

const xml = (text: string) => parseXml(text, 'tool.xml');

it('requests remote options as for a visitor, and rejects a request that needs a user', () => {
  const options = (query: string) => parseDynamicOptions(xml(`<options from_url="http://a.example/?${query}"/>`));
  expect(options("$str($__user__.id if $__user__ else 'all')")?.source).toMatchObject({
    remote: { url: 'http://a.example/?all' },
  });
  expect(() => options('$__user_id__')).toThrow('depends on the user');
});

it("looks a dataset's metadata up in the selected lines of a file", () => {
  const validate = parseDatasetValidator(
    xml(
      '<validator type="dataset_metadata_in_file" filename="a.loc" metadata_name="dbkey" metadata_column="1" line_startswith="seq"/>',
    ),
  );
  const tables = { table: () => undefined, file: () => ['seq hg19', 'align mm9'].map((line) => line.split(' ')) };
  const check = (genomeBuild: string) =>
    validate?.({ record: { genomeBuild, extension: 'txt' }, content: { metadata: {} } } as ToolInputDataset, {
      tables,
    });
  expect(check('hg19')).toBeUndefined();
  expect(check('mm9')).toContain('not in the file a.loc');
});

it('gives every data source a return address, and rejects one whose script would be skipped', () => {
  const read = (more: string) => {
    const root = xml(`<tool id="a" tool_type="data_source"><inputs action="http://a.example/"/>${more}</tool>`);
    return readTool({ root, templates: new Map() }, { file: 'tool.xml', check: true }).head.dataSource;
  };
  expect(read('')?.parameters).toMatchObject([{ name: 'GALAXY_URL', isAddress: true }]);
  expect(() => read('<configfiles><configfile name="b">x</configfile></configfiles>')).toThrow(
    'processes the download',
  );
});
