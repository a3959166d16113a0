/** The tours that every node has. Elements are those of the web client (client.folder). */
import type { Tour } from './tour.js';

type Step = Partial<Tour['steps'][number]> & { title: string; content: string };

function tour(of: Omit<Tour, 'steps'>, steps: readonly Step[]): Tour {
  const blank = { element: null, placement: null, preclick: null, postclick: null, textinsert: null };
  return { ...of, steps: steps.map((step) => ({ ...blank, orphan: step.element === undefined, ...step })) };
}

/** More than the tool selects when nothing is changed. */
const LINES = Array.from({ length: 20 }, (_, index) => `read_${index + 1}\t${50 + ((index * 37) % 100)}`).join('\n');

export const OWN_TOURS: Readonly<Record<string, Tour>> = {
  'the-page': tour(
    {
      name: 'The parts of the page',
      description: 'Where tools, data and results are: a look around in a minute.',
      tags: ['start'],
      requirements: [],
    },
    [
      {
        title: 'Welcome',
        content: 'This tour shows what is where. <b>Continue</b> goes on; you can stop at any step.',
      },
      {
        title: 'Activities',
        content:
          'Everything that you can do begins here: bringing data, running tools and workflows, looking at results.',
        element: '#activity-upload',
        placement: 'right',
      },
      {
        title: 'Tools',
        content: 'Opens the list of tools, with a search above it. A second click closes it.',
        element: '#activity-tools',
        placement: 'right',
      },
      {
        title: 'The middle',
        content: 'Forms of tools, datasets and reports open here.',
        element: '#center',
        placement: 'top',
      },
      {
        title: 'Your history',
        content:
          'Each dataset that you bring or make is a line here, the newest first: grey while it waits, yellow while a tool works on it, green when it is done, red when something went wrong.',
        element: '#current-history-panel',
        placement: 'left',
      },
      {
        title: 'That is all',
        content: 'The tour <b>A first analysis</b> brings data and runs a tool on it.',
      },
    ],
  ),
  'first-analysis': tour(
    {
      name: 'A first analysis',
      description: 'Bring a small table into a new history and run a tool on it.',
      tags: ['start', 'tools'],
      requirements: ['new_history'],
    },
    [
      {
        title: 'A first analysis',
        content: 'You will upload a table of reads and select its first lines. The tour does the typing.',
      },
      {
        title: 'Bring data',
        content: 'Files of yours, addresses in the web and pasted text all come in here.',
        element: '#activity-upload',
        placement: 'right',
        postclick: true,
      },
      {
        title: 'Paste a table',
        content: 'This opens a field for text.',
        element: '#regular #btn-new',
        placement: 'top',
        postclick: true,
      },
      {
        title: 'The data',
        content: 'Twenty reads and their lengths. A line with the address of a file would fetch that file.',
        element: '.upload-text-content',
        placement: 'top',
        textinsert: LINES,
      },
      {
        title: 'Start',
        content: 'The upload begins.',
        element: '#regular #btn-start',
        placement: 'top',
        postclick: true,
      },
      {
        title: 'Close',
        content: 'It goes on without this window.',
        element: '#regular #btn-close',
        placement: 'top',
        postclick: true,
      },
      {
        title: 'The dataset',
        content: 'It is the first in your new history. Wait until it is green.',
        element: '#current-history-panel',
        placement: 'left',
      },
      {
        title: 'Find a tool',
        content: 'Words of its name or of what it does are enough.',
        element: '#toolbox-panel .search-query',
        placement: 'right',
        textinsert: 'select first',
      },
      {
        title: 'Open it',
        content: 'A click on its name opens the form.',
        element: '#toolbox-panel [data-tool-id="Show beginning1"]',
        placement: 'right',
        postclick: true,
      },
      {
        title: 'Run it',
        content: 'The form has chosen your dataset already. <b>Continue</b> runs the tool.',
        element: '#execute',
        placement: 'bottom',
        postclick: true,
      },
      {
        title: 'The result',
        content: 'The new dataset turns green when the tool is done. The eye beside its name shows what is in it.',
        element: '#current-history-panel',
        placement: 'left',
      },
    ],
  ),
};
