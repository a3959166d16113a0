# The workflow of the home page's example. Its tools need no program but the node's own Node.js.
class: GalaxyWorkflow
label: "Example: heat shock in E. coli"
doc: Compares the expression of genes before and after a heat shock, and draws the changes in its report.
license: MIT
inputs:
  Read counts:
    type: data
    format: tabular
    doc: A table with a header, and columns for the gene, its role, three controls and three treated samples.
    position: { left: 0, top: 0 }
outputs:
  Fold changes:
    outputSource: Compare the conditions/out_file1
steps:
  Average the replicates:
    tool_id: Add_a_column1
    tool_version: "2.1"
    position: { left: 240, top: 60 }
    in:
      input: Read counts
    state:
      ops:
        header_lines_select: "yes"
        expressions:
          - cond: round((c3 + c4 + c5) / 3, 1)
            new_column_name: control_mean
          - cond: round((c6 + c7 + c8) / 3, 1)
            new_column_name: heat_mean
    out:
      out_file1:
        rename: Mean counts
  Drop genes with few reads:
    tool_id: Filter1
    tool_version: 1.1.1
    position: { left: 480, top: 120 }
    in:
      input: Average the replicates/out_file1
    state:
      cond: c9 >= 20 and c10 >= 20
      header_lines: 1
    out:
      out_file1:
        rename: Genes with enough reads
  Compare the conditions:
    tool_id: Add_a_column1
    tool_version: "2.1"
    position: { left: 720, top: 180 }
    in:
      input: Drop genes with few reads/out_file1
    state:
      ops:
        header_lines_select: "yes"
        expressions:
          - cond: round(log2(c10 / c9), 2)
            new_column_name: log2_fold_change
    out:
      out_file1:
        rename: Fold changes
report:
  markdown: |
    ## Which genes respond to a heat shock?

    The example's counts are **simulated**, for three cultures of *E. coli* at 30 °C and three at 42 °C. The workflow
    averages the replicates, drops genes with few reads, and compares the rest. A bar of 1 means twice as many reads
    after the heat shock, and a bar of -1 half as many.

    ```vega
    {
      "description": "A bar chart of each gene's log2 fold change, coloured by its role.",
      "data": { "url": "output:Fold changes", "format": { "type": "tsv", "parse": { "log2_fold_change": "number" } } },
      "height": 300,
      "mark": { "type": "bar", "tooltip": true },
      "encoding": {
        "x": { "field": "gene", "type": "nominal", "sort": "-y", "title": "Gene", "axis": { "labelAngle": -45 } },
        "y": { "field": "log2_fold_change", "type": "quantitative", "title": "log2 fold change" },
        "color": { "field": "role", "type": "nominal", "title": "Role", "legend": { "orient": "top" } }
      },
      "config": { "axis": { "labelFontSize": 13, "titleFontSize": 13 }, "legend": { "labelFontSize": 13, "titleFontSize": 13 } }
    }
    ```

    The table of each step is in your history, on the right. The workflow is among [your workflows](/workflows/list),
    where you can edit it and run it again. A real study also needs a statistical test, such as that of DESeq2.
