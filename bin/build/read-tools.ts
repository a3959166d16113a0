/**
 * Parses and caches the bundled tool wrappers at install time, to speed up a node's first start. Runs from the bundle,
 * because the cache is valid only for the exact build that wrote it.
 */
import { createDatatypes } from '../../node/formats/datatypes/datatype-registry.js';
import { BUNDLED_TOOL_LOAD_CACHE_PATH, createToolbox } from '../../node/toolbox/toolbox.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';

void createToolbox(
  { datatypes: createDatatypes(), log: silentLogger },
  { folders: [], cache: BUNDLED_TOOL_LOAD_CACHE_PATH },
);
