/**
 * Reads the bundled wrappers once at installation, so that no node has to at its first start. It runs from the bundle,
 * because what it finds out holds only for the very program that found it out.
 */
import '../../protocol/runtime/polyfill.js';
import { createDatatypes } from '../../node/formats/datatypes/datatype-registry.js';
import { BUNDLED_VERDICTS, createToolbox } from '../../node/toolbox/toolbox.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';

void createToolbox({ datatypes: createDatatypes(), log: silentLogger }, { folders: [], cache: BUNDLED_VERDICTS });
