/** Copies the server's datatypes_conf.xml if it adds datatypes, and reports those that a node cannot have. */
import { join } from 'node:path';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { DatatypesConf } from '../../toolbox/datatypes-conf.js';
import { parseXml } from '../../toolbox/wrapper/wrapper-xml.js';
import { ABSENT, planFile, planOption, readPathsOption } from './changes.js';
import { readConfigText, readEachFile } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';

const SETTING = 'datatypes_config_file';
const OPTION = 'tools.datatypesConf';

/** Returns the extensions that the server adds. */
export async function planDatatypes(context: GalaxySetupContext): Promise<string[]> {
  const { dataFolder, config, label } = context;
  const conf = new DatatypesConf();
  const texts = await readEachFile(context, SETTING, async (file) => {
    const text = await readConfigText(file);
    conf.addFile(parseXml(text, file));
    return text;
  });
  const counts = await countDatasets(conf.problems.length > 0 ? context.database : undefined);
  for (const { level, entity, extension, message } of conf.problems) {
    const rule = level === 'note' ? 'datatype-setting' : 'datatype-left-out';
    context.report(rule, SETTING, `${entity}, of ${pluralise(counts.get(extension) ?? 0, 'dataset')}: ${message}`);
  }
  if (conf.datatypes.length === 0) return [];
  const listed = readPathsOption(config, OPTION);
  const files: string[] = [];
  for (const [index, text] of texts.entries()) {
    const path = join('imported-setup', `${label}-datatypes-${index + 1}.xml`);
    const file = join(dataFolder, path);
    const change = await planFile(dataFolder, path, text);
    context.propose({ ...change, apply: () => change.apply().then(() => listed.includes(file)) });
    files.push(file);
  }
  // The node's own files stay in the list, and come last so that their entries count.
  const added = files.filter((file) => !listed.includes(file));
  const current = added.length === files.length ? ABSENT : String(files.length - added.length);
  context.propose({ ...planOption(config, OPTION, [...added, ...listed]), current, wanted: String(files.length) });
  return conf.datatypes.map(({ extension }) => extension);
}

async function countDatasets(database: GalaxySetupContext['database']): Promise<Map<unknown, number>> {
  const counts = new Map<unknown, number>();
  if (database === undefined) return counts;
  for (const table of ['history_dataset_association', 'library_dataset_dataset_association']) {
    const rows = await database.query(`SELECT 0 AS id, extension, COUNT(*) AS total FROM ${table} GROUP BY extension`);
    for (const { extension, total } of rows) counts.set(extension, (counts.get(extension) ?? 0) + Number(total));
  }
  return counts;
}
