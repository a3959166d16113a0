/** Errors of courses. Participants and trainers read most of them on a page. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const courseErrors = defineErrors('courses', {
  'not-found': {
    kind: 'not-found',
    say: 'There is no course "{course}", or it is not yours to see.',
    mend: 'Open /courses for your own courses. An administrator lists all with `galaxy-node course list`.',
  },
  'bad-link': {
    kind: 'not-found',
    say: 'This course link is incomplete, has been replaced, or is not known at this node.',
    mend: 'Ask your trainer for the current link.',
  },
  'not-started': { kind: 'conflict', say: 'This course starts on {start}.', mend: 'Come back to this page then.' },
  ended: { kind: 'conflict', say: 'This course ended on {end}.', mend: '' },
  closed: {
    kind: 'conflict',
    say: 'The course has ended, and its participants were told that it would, so it cannot be changed.',
    mend: 'Create a new course. It can have the same name and role.',
  },
  full: {
    kind: 'conflict',
    say: 'All places in this course are taken.',
    mend: 'Ask your trainer whether places can be added.',
  },
  'left-often': {
    kind: 'conflict',
    say: 'You have left this course {max} times, and cannot join it again.',
    mend: 'Tell your trainer if you need the resources of the course.',
  },
  'bad-dates': {
    kind: 'bad-request',
    say: 'The end of the course ({end}) must be after its start, and in the future.',
    mend: 'Correct the dates. To end a course now, use `galaxy-node course end`.',
  },
  'name-taken': {
    kind: 'conflict',
    say: 'A course named "{name}" exists and has not ended.',
    mend: 'Choose another name, or change that course.',
  },
  'deleted-role': {
    kind: 'conflict',
    say: 'The role "{role}" has been deleted.',
    mend: 'Undelete the role, or give the course another one.',
  },
  'no-user': {
    kind: 'bad-request',
    say: 'There is no user "{login}".',
    mend: 'Give the e-mail address or public name of a registered user.',
  },
  'unproved-trainer': {
    kind: 'conflict',
    say: 'Whoever has registered {login} has not proved that address.',
    mend: "If you know that the account is your trainer's, run `galaxy-node user verify {login}`, or give its public name.",
  },
  'no-participant': {
    kind: 'bad-request',
    say: '"{login}" is not a participant of this course.',
    mend: 'List the participants with `galaxy-node course show`.',
  },
  'too-many': { kind: 'conflict', say: 'An institution can have at most {max} courses.', mend: '' },
  'own-choice': {
    kind: 'forbidden',
    say: 'Only the user can join a course, signed in with a browser.',
    mend: 'Send the link to the user.',
  },
  unreachable: {
    kind: 'unavailable',
    say: "No node of the course's institution can change its list of participants at the moment.",
    mend: 'Try again later, and tell your trainer if this lasts. If you were leaving, the trainers no longer see your jobs.',
  },
});
