/** Renders the pages of courses. Only the trainers' page needs JavaScript (static/node/course.js). */
import type { CourseRecord } from '../../../protocol/account/kinds/course.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { formatCourseTime, getCourseEnd } from '../../accounts/courses/rules.js';
import type { ReuseVerdict } from '../../jobs/reuse/published-results.js';

export interface JoinPage {
  course: CourseRecord;
  path: string;
  /** Why the user cannot join now. */
  obstacle: string | undefined;
  /** Whether this node belongs to another institution than the course. */
  isHostedElsewhere: boolean;
  /** If so, the same page at a node of the course's institution, which alone admits newcomers by the link. */
  hostUrl: string | undefined;
  /** Undefined before sign-in. `isListed` without `hasJoined` remains after an attempt to leave that failed halfway. */
  user: { name: string; csrf: string; hasJoined: boolean; isListed: boolean } | undefined;
}

export interface CourseReuse {
  warnings: readonly string[];
  verdicts: readonly ReuseVerdict[];
}

export function renderJoinPage({ course, path, obstacle, isHostedElsewhere, hostUrl, user }: JoinPage): string {
  const page = (content: string) => renderPage(course.name, formatDates(course), content);
  if (obstacle !== undefined) return page(`<section><p class="lead">${escapeHtml(obstacle)}</p></section>`);
  const terms = `<section><h2>What the trainers see</h2>
<p>From when you join until you leave or the course ends, its trainers and administrators see:</p>
<ul><li>your public name${user ? `, <strong>${escapeHtml(user.name)}</strong>` : ''}, and the node that serves you;</li>
<li>the tool, the state and the times of each job that you start, in any of your histories.</li></ul>
<p>The course shows them <strong>no data</strong>: no datasets or histories, nor their names, and no parameters or error
messages. You can leave at any time, here or under <a href="/courses">your courses</a>.</p></section>`;
  if (user === undefined) {
    const signIn = `/login/start?redirect=${encodeURIComponent(path)}`;
    const buttons = hostUrl
      ? `<a class="button main" href="${escapeHtml(hostUrl)}">Register with the course's institution</a><a class="button" href="${signIn}">Sign in</a>`
      : `<a class="button main" href="${signIn}">Sign in or register</a>`;
    return page(`${terms}<section><p>To join, you need an account. You will come back to this page afterwards.</p>
<div class="actions">${buttons}</div></section>`);
  }
  const elsewhere = isHostedElsewhere
    ? `<p>Another institution serves your account, so your jobs run there, and not in slots that are reserved for the course.</p>`
    : '';
  const leave = user.isListed ? renderLeaveButton(course, user.csrf) : '';
  if (user.hasJoined) {
    return page(`<section><p class="lead">You have joined this course.</p>${elsewhere}
<div class="actions"><a class="button main" href="/">Continue to Galaxy</a>${leave}</div></section>${terms}`);
  }
  const join = renderForm(path, user.csrf, '<button class="button main">Join the course</button>');
  return page(`${terms}<section>${elsewhere}<div class="actions">${join}${leave}</div></section>`);
}

export function renderCourseList(
  rows: readonly { course: CourseRecord; isTrainer: boolean; isListed: boolean }[],
  csrf: string,
): string {
  const sections = rows.map(
    ({ course, isTrainer, isListed }) => `<section><h2>${escapeHtml(course.name)}</h2>
<p class="quiet">${formatDates(course)}</p><div class="actions">
${isTrainer ? `<a class="button" href="/courses/${course.id}">Follow the participants' jobs</a>` : ''}
${isListed ? renderLeaveButton(course, csrf) : ''}</div></section>`,
  );
  const none = '<section><p>You are in no course. To join one, open the link from your trainer.</p></section>';
  return renderPage('Your courses', '', sections.join('\n') || none);
}

export function renderCourseMessage(title: string, text: string): string {
  return renderPage(title, '', `<section><p class="lead">${escapeHtml(text)}</p></section>`);
}

/** `link` is undefined once the course has ended. */
export function renderTrainerPage(course: CourseRecord, link: string | undefined, reuse?: CourseReuse): string {
  if (link === undefined) {
    const text = "This course has ended, so its participants' jobs are no longer shown.";
    return renderPage(course.name, formatDates(course), `<section><p class="lead">${text}</p></section>`);
  }
  const table = (id: string, title: string, columns: string[]) => `<section aria-labelledby="${id}-title">
<h2 id="${id}-title">${title}</h2><p id="${id}-say" class="quiet"></p>
<div id="${id}-table" class="scroll long" tabindex="0" role="group" aria-labelledby="${id}-title"><table>
<thead><tr>${columns.map((name) => `<th scope="col">${name}</th>`).join('')}</tr></thead>
<tbody id="${id}-rows"></tbody></table></div></section>`;
  const content = `<p id="notice" role="status"></p>
<section aria-labelledby="link-title"><h2 id="link-title">Link for participants</h2>
<p class="name"><a href="${escapeHtml(link)}">${escapeHtml(link)}</a></p></section>
${reuse ? renderReuse(reuse) : ''}
<div id="report" data-course="${course.id}" data-places="${course.places ?? ''}" hidden>
<section aria-labelledby="states-title"><h2 id="states-title">Jobs</h2>
<div id="states-bar"></div><dl id="states" class="figures small"></dl><ul id="missing" class="plain spaced"></ul></section>
${table('people', 'Participants', ['Name', 'Jobs', 'Last job'])}
${table('tools', 'Tools', ['Tool', 'Jobs'])}
${table('recent', 'Recent jobs', ['Submitted', 'Participant', 'Tool', 'State', 'Waited', 'Ran', 'Timeline'])}
</div>
<p class="quiet">This page refreshes every five seconds. It shows the jobs that participants started after they joined.</p>
<noscript><p>This page needs JavaScript. The same is available as <a href="/api/courses/${course.id}/jobs">JSON</a>.</p></noscript>
<script src="/static/galaxy-node/course.js" type="module"></script>`;
  return renderPage(course.name, formatDates(course), content, 'course');
}

function renderReuse({ warnings, verdicts }: CourseReuse): string {
  if (warnings.length + verdicts.length === 0) return '';
  const rows = verdicts.map(({ history, hid, tool, version, reason }) => {
    const item = `<a href="/published/history?id=${escapeHtml(history)}">${hid ?? 'History'}</a>`;
    const verdict = reason === null ? 'It can be reused.' : `<strong>${escapeHtml(reason)}</strong>`;
    return `<tr><td>${item}</td><td>${escapeHtml(tool)}</td><td>${escapeHtml(version)}</td><td>${verdict}</td></tr>`;
  });
  const reusable = verdicts.filter(({ reason }) => reason === null).length;
  const table = `<p>${reusable} of ${verdicts.length} jobs can be reused at this node, by participants with the same data, names, tool versions, parameters and programs.</p>
<div class="scroll long" tabindex="0" role="group" aria-labelledby="reuse-title"><table>
<thead><tr><th scope="col">Item</th><th scope="col">Tool</th><th scope="col">Version</th><th scope="col">Verdict</th></tr></thead>
<tbody>${rows.join('')}</tbody></table></div>`;
  return `<section aria-labelledby="reuse-title"><h2 id="reuse-title">Published results</h2>
${warnings.map((warning) => `<p>${escapeHtml(warning)}</p>`).join('')}${rows.length > 0 ? table : ''}</section>`;
}

function renderLeaveButton({ id }: CourseRecord, csrf: string): string {
  return renderForm(`/courses/${id}/leave`, csrf, '<button class="button">Leave the course</button>');
}

function renderForm(action: string, csrf: string, button: string): string {
  const token = `<input type="hidden" name="session_csrf_token" value="${escapeHtml(csrf)}">`;
  return `<form method="post" action="${action}">${token}${button}</form>`;
}

function formatDates(course: CourseRecord): string {
  const end = getCourseEnd(course);
  return end < course.startsAt ? 'Cancelled' : `${formatCourseTime(course.startsAt)} to ${formatCourseTime(end)}`;
}

function renderPage(title: string, subtitle: string, content: string, bodyClass = 'course narrow'): string {
  return `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>${escapeHtml(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><meta name="robots" content="noindex">
<link rel="icon" href="/static/favicon.svg" type="image/svg+xml">
<link rel="stylesheet" href="/static/galaxy-node/node.css"><link rel="stylesheet" href="/static/galaxy-node/course.css"></head>
<body class="${bodyClass}">
<header><div><h1>${escapeHtml(title)}</h1><p class="quiet">${subtitle}</p></div>
<nav aria-label="Galaxy"><a class="button" href="/">Back to Galaxy</a></nav></header>
<main>${content}</main>
</body>
</html>
`;
}
