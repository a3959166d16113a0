/**
 * Parses a wrapper's `<requirements>`: packages and containers. `<resource>` is ignored; operators configure resources.
 */
import type { ToolWrapperWarning } from '../problem.js';
import { childElements, elementText, type XmlElement } from '../wrapper/wrapper-xml.js';

export interface ToolSoftwareRequirement {
  name: string;
  version: string | undefined;
  /** The type as written in the wrapper: `package`, `docker`, `singularity`, … */
  type: string;
}

export interface ToolContainerRequirement {
  type: 'docker' | 'singularity';
  /** An image, or for singularity a path or `docker://` image. */
  image: string;
}

const RESOURCES = new Set([
  'cores_min',
  'cores_max',
  'ram_min',
  'ram_max',
  'tmpdir_min',
  'tmpdir_max',
  'cuda_version_min',
  'cuda_compute_capability',
  'gpu_memory_min',
  'cuda_device_count_min',
  'cuda_device_count_max',
  'shm_size',
]);

/** The recognised requirement types, including legacy ones that name a program or module. */
const KNOWN_TYPES = new Set(['package', 'binary', 'python-module', 'set_environment', 'fabfile']);

export function parseRequirements(
  parent: XmlElement | undefined,
  notes: ToolWrapperWarning[],
): ToolSoftwareRequirement[] {
  const requirements: ToolSoftwareRequirement[] = [];
  for (const child of childElements(parent)) {
    const text = elementText(child).trim();
    switch (child.name) {
      case 'requirement': {
        const { type = 'package', version } = child.attributes;
        if (!KNOWN_TYPES.has(type)) notes.push(note(child, `the requirement type "${type}" is not known`));
        if (text === '') notes.push(note(child, 'an empty <requirement> is ignored'));
        else if (type === 'set_environment') {
          notes.push(
            note(child, `the set_environment requirement "${text}" is ignored: it refers to a legacy Tool Shed file`),
          );
        } else requirements.push({ name: text, version: version?.trim() || undefined, type });
        break;
      }
      case 'container': {
        const { type = 'docker' } = child.attributes;
        if (type !== 'docker' && type !== 'singularity') {
          notes.push(
            note(child, `a container of type "${type}" is ignored: only docker and singularity are supported`),
          );
        } else if (text === '') notes.push(note(child, 'a <container> without an image is ignored'));
        else requirements.push({ name: text, version: undefined, type });
        break;
      }
      case 'resource': {
        const { type = '' } = child.attributes;
        if (!RESOURCES.has(type)) notes.push(note(child, `the resource "${type}" is not known`));
        break;
      }
      case 'credentials':
        // Credentials are parsed by credentials.ts.
        break;
      default:
        notes.push(note(child, `<${child.name}> in <requirements> is not known`));
    }
  }
  return requirements;
}

function note({ file, line }: XmlElement, message: string): ToolWrapperWarning {
  return { file, line, message };
}
