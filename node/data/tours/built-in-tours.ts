/** The built-in tours. Their selectors refer to elements of the web client (`client.folder`). */
import type { Tour } from './tour.js';

type Step = Partial<Tour['steps'][number]> & { title: string; content: string };

function tour(of: Omit<Tour, 'steps'>, steps: readonly Step[]): Tour {
  const blank = { element: null, placement: null, preclick: null, postclick: null, textinsert: null };
  return { ...of, steps: steps.map((step) => ({ ...blank, orphan: step.element === undefined, ...step })) };
}

/** Sample table for the tour, with more lines than the tool selects by default. */
const LINES = Array.from({ length: 20 }, (_, index) => `read_${index + 1}\t${50 + ((index * 37) % 100)}`).join('\n');

export const BUILT_IN_TOURS: Readonly<Record<string, Tour>> = {
  'the-page': tour(
    {
      name: 'The parts of the page',
      description: 'A one-minute overview of where to find tools, data and results.',
      tags: ['start'],
      requirements: [],
    },
    [
      {
        title: 'Welcome',
        content:
          'This tour shows you around the page. Click <b>Continue</b> for the next step; you can stop at any time.',
      },
      {
        title: 'Activities',
        content: 'Start here to upload data, run tools and workflows, and view results.',
        element: '#activity-upload',
        placement: 'right',
      },
      {
        title: 'Tools',
        content: 'Click here to open the searchable list of tools. Click again to close it.',
        element: '#activity-tools',
        placement: 'right',
      },
      {
        title: 'The centre panel',
        content: 'Tool forms, datasets and reports open here.',
        element: '#center',
        placement: 'top',
      },
      {
        title: 'Your history',
        content:
          'Every dataset that you upload or create is listed here, newest first. It is grey while waiting, yellow while a tool is running, green when finished, and red if something went wrong.',
        element: '#current-history-panel',
        placement: 'left',
      },
      {
        title: 'End of the tour',
        content: 'Next, take the tour <b>A first analysis</b> to upload data and run a tool on it.',
      },
    ],
  ),
  'first-analysis': tour(
    {
      name: 'A first analysis',
      description: 'Upload a small table to a new history and run a tool on it.',
      tags: ['start', 'tools'],
      requirements: ['new_history'],
    },
    [
      {
        title: 'A first analysis',
        content: 'You will upload a table of reads and select its first lines. The tour does the typing.',
      },
      {
        title: 'Upload data',
        content: 'Click here to upload files from your computer, fetch them from URLs, or paste text.',
        element: '#activity-upload',
        placement: 'right',
        postclick: true,
      },
      {
        title: 'Paste a table',
        content: 'This button opens a text field for pasting data.',
        element: '#regular #btn-new',
        placement: 'top',
        postclick: true,
      },
      {
        title: 'The data',
        content: 'This table lists twenty reads and their lengths. You could also paste the URL of a file to fetch.',
        element: '.upload-text-content',
        placement: 'top',
        textinsert: LINES,
      },
      {
        title: 'Start',
        content: 'This button starts the upload.',
        element: '#regular #btn-start',
        placement: 'top',
        postclick: true,
      },
      {
        title: 'Close',
        content: 'You can close this window; the upload continues.',
        element: '#regular #btn-close',
        placement: 'top',
        postclick: true,
      },
      {
        title: 'The dataset',
        content: 'Your upload is the first dataset in the new history. Wait until it turns green.',
        element: '#current-history-panel',
        placement: 'left',
      },
      {
        title: 'Find a tool',
        content: 'Search for a tool by words from its name or description.',
        element: '#toolbox-panel .search-query',
        placement: 'right',
        textinsert: 'select first',
      },
      {
        title: 'Open the tool',
        content: "Click the tool's name to open its form.",
        element: '#toolbox-panel [data-tool-id="Show beginning1"]',
        placement: 'right',
        postclick: true,
      },
      {
        title: 'Run the tool',
        content: 'Your dataset is already selected as the input. Click <b>Continue</b> to run the tool.',
        element: '#execute',
        placement: 'bottom',
        postclick: true,
      },
      {
        title: 'The result',
        content:
          'The new dataset turns green when the tool has finished. Click the eye icon next to its name to view it.',
        element: '#current-history-panel',
        placement: 'left',
      },
    ],
  ),
};
