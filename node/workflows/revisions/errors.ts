/** Error definitions for changes of a run's samples. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const sampleErrors = defineErrors('samples', {
  'not-changeable': {
    kind: 'bad-request',
    say: 'The samples of this run cannot be changed, because {reason}.',
    mend: 'Start a new run, and let it reuse the results of identical jobs.',
  },
  'inner-run': {
    kind: 'bad-request',
    say: 'This is the run of a subworkflow, whose samples come from the run that contains it.',
    mend: 'Change the samples of the run {id}.',
  },
  unknown: {
    kind: 'bad-request',
    say: 'The run has no sample "{name}"{where}.',
    mend: "Check the name in the run's table.",
  },
  duplicate: {
    kind: 'bad-request',
    say: 'The run already has a sample "{name}".',
    mend: 'Give the new sample another name, or replace the files of the existing one.',
  },
  'none-left': {
    kind: 'bad-request',
    say: 'This would leave out every sample of the input "{input}".',
    mend: 'Add other samples first, or cancel the run.',
  },
  unchanged: {
    kind: 'bad-request',
    say: 'The sample "{name}" already has these files.',
    mend: 'Choose other files. To repeat a failed job with the same ones, run it again with "Resume dependencies".',
  },
  'bad-input': {
    kind: 'bad-request',
    say: 'The samples were not changed: {reason}.',
    mend: 'Give files of the same kind as those of the other samples, for each input that has samples.',
  },
  misaligned: {
    kind: 'bad-request',
    say: 'The samples were not changed, because a step could then match "{name}" of the input "{input}" with "{otherName}" of "{otherInput}" by their position.',
    mend: "Leave out, take back or add a sample's elements of both inputs in one request, and give several new ones as collections. If the inputs are unrelated, first let the run reach the step that reads both.",
  },
  'bad-file': {
    kind: 'bad-request',
    say: 'The dataset "{name}" cannot be a file of the sample "{sample}", because {reason}.',
    mend: '{remedy}',
  },
});
