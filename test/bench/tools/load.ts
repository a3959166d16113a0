/** Child process that loads wrappers once and prints how long it took: `node load.js FOLDER [CACHE]`. */
import { createDatatypes } from '../../../node/formats/datatypes/datatype-registry.js';
import { createToolbox } from '../../../node/toolbox/toolbox.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';

const [folder = '', cache] = process.argv.slice(2);
const from = systemClock.monotonic();
const toolbox = await createToolbox(
  { datatypes: createDatatypes(), log: silentLogger },
  { folders: [folder], bundled: false, ...(cache === undefined ? {} : { cache }) },
);
const ms = systemClock.monotonic() - from;
const report = {
  seconds: ms / 1000,
  tools: toolbox.tools().length,
  problems: toolbox.problems().length,
  rssBytes: process.memoryUsage().rss,
};
process.stdout.write(`${JSON.stringify(report)}\n`);
