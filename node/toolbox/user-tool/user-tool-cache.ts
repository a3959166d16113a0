/**
 * An LRU cache of user-defined tools, loaded on demand from their definitions in the account log. They are identified
 * by UUID, so that none can impersonate an installed tool.
 */
import { createHash } from 'node:crypto';
import { stringify } from 'yaml';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { invalidWrapperError } from '../errors.js';
import type { LoadedTool } from '../loaded.js';
import { getToolContainers } from '../requirements/requirements.js';
import { readUserTool } from './user-tool.js';

const CACHED_MAX = 256;
const SECTION = { id: 'user_tools', name: 'My tools' };
const FILE = 'tool.yml';

export class UserDefinedToolCache {
  private readonly cache = new LruCache<string, LoadedTool>(CACHED_MAX);

  /** Returns the loaded tool. Throws loader errors, with line numbers in the YAML that Galaxy's editor shows. */
  get(uuid: string, representation: JsonObject, { isFromAdmin = false } = {}): LoadedTool {
    const key = createHash('sha256')
      .update(`${uuid} ${isFromAdmin}\n${JSON.stringify(representation)}`)
      .digest('base64url');
    return this.cache.getOrMake(key, () => load(uuid, representation, isFromAdmin));
  }
}

function load(uuid: string, representation: JsonObject, isFromAdmin: boolean): LoadedTool {
  const source = stringify(representation, { blockQuote: 'literal', aliasDuplicateObjects: false, lineWidth: 0 });
  const { head, body } = readUserTool(source, { file: FILE, check: true, id: uuid, isFromAdmin });
  if (!isFromAdmin && body.userCommand && getToolContainers(head).length === 0)
    throw invalidWrapperError('the tool has no container', { file: FILE, line: 1 });
  return { ...head, ...body, id: uuid, declaredId: head.id, section: SECTION, source, confine: 'sandbox' };
}
