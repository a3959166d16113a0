/**
 * A user's own tool as the toolbox holds it: made of what the account's log says, when somebody asks, and kept while it is
 * in use. It is known by its UUID, so that no user's tool can pass for one that is installed.
 */
import { createHash } from 'node:crypto';
import { stringify } from 'yaml';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { Recent } from '../../../protocol/runtime/recent.js';
import { malformed } from '../errors.js';
import type { LoadedTool } from '../loaded.js';
import { containersOf } from '../requirements/requirements.js';
import { readUserTool } from './user-tool.js';

const HELD_MAX = 256;
const SECTION = { id: 'user_tools', name: 'My tools' };
const FILE = 'tool.yml';

export class AdoptedTools {
  private readonly held = new Recent<string, LoadedTool>(HELD_MAX);

  /** Throws as the loader does; lines are those of the YAML that Galaxy's editor shows. */
  get(uuid: string, representation: JsonObject): LoadedTool {
    const key = createHash('sha256')
      .update(`${uuid}\n${JSON.stringify(representation)}`)
      .digest('base64url');
    return this.held.getOrMake(key, () => load(uuid, representation));
  }
}

function load(uuid: string, representation: JsonObject): LoadedTool {
  const source = stringify(representation, { blockQuote: 'literal', aliasDuplicateObjects: false, lineWidth: 0 });
  const { head, body } = readUserTool(source, { file: FILE, check: true, id: uuid });
  if (containersOf(head).length === 0) throw malformed('the tool names no container', { file: FILE, line: 1 });
  return { ...head, ...body, id: uuid, section: SECTION, source, confine: 'sandbox' };
}
