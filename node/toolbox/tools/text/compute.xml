<tool id="Add_a_column1" name="Compute" version="2.1" profile="24.2">
  <description>on rows</description>
  <macros>
    <import>../shared/citations.xml</import>
    <xml name="expressions">
      <repeat name="expressions" title="Expressions" min="1" default="1">
        <param name="cond" type="text" value="c3-c2" label="Add expression">
          <sanitizer sanitize="false"/>
          <validator type="empty_field" message="An expression is needed."/>
        </param>
        <conditional name="add_column">
          <param name="mode" type="select" label="Mode of the operation">
            <option value="">Append</option>
            <option value="I">Insert</option>
            <option value="R">Replace</option>
          </param>
          <when value="">
            <param name="pos" type="hidden" value=""/>
          </when>
          <when value="I">
            <param name="pos" type="integer" value="1" min="1" label="Insert before column number"/>
          </when>
          <when value="R">
            <param name="pos" type="integer" value="1" min="1" label="Replace column number"/>
          </when>
        </conditional>
        <yield/>
      </repeat>
    </xml>
  </macros>
  <edam_operations>
    <edam_operation>operation_3438</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ compute '$input' '$out_file1' '$parameters' '$column_types' '${input.metadata.columns or 0}'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
    <configfile name="column_types">${input.metadata.column_types or ''}</configfile>
  </configfiles>
  <inputs>
    <param name="input" type="data" format="tabular" label="Input file"/>
    <conditional name="ops">
      <param name="header_lines_select" type="select" label="Input has a header line with column names?">
        <option value="no">No</option>
        <option value="yes">Yes</option>
      </param>
      <when value="no">
        <expand macro="expressions"/>
      </when>
      <when value="yes">
        <expand macro="expressions">
          <param name="new_column_name" type="text" value="New Column" label="The new column name"/>
        </expand>
      </when>
    </conditional>
    <param name="avoid_scientific_notation" type="boolean" truevalue="--avoid-scientific-notation" falsevalue="" label="Avoid scientific notation" help="New columns then have 0.00001 instead of 1e-05."/>
    <section name="error_handling" title="Error handling">
      <param name="auto_col_types" type="boolean" truevalue="on" falsevalue="off" checked="true" label="Autodetect column types" help="Otherwise every column is text, and a calculation needs int() or float()."/>
      <param name="fail_on_non_existent_columns" type="boolean" truevalue="--fail-on-non-existent-columns" falsevalue="" checked="true" label="Fail on references to non-existent columns" help="Otherwise the next setting applies to them too."/>
      <conditional name="non_computable">
        <param name="action" type="select" label="If an expression cannot be computed for a row">
          <option value="--fail-on-non-computable">Fail the job</option>
          <option value="--skip-non-computable">Skip the row</option>
          <option value="--keep-non-computable">Keep the row unchanged</option>
          <option value="--non-computable-blank">Leave the cell empty</option>
          <option value="--non-computable-default">Fill in a replacement value</option>
        </param>
        <when value="--fail-on-non-computable"/>
        <when value="--skip-non-computable"/>
        <when value="--keep-non-computable"/>
        <when value="--non-computable-blank"/>
        <when value="--non-computable-default">
          <param name="default_value" type="text" value="nan" label="Replacement value"/>
        </when>
      </conditional>
    </section>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="genes.bed" ftype="bed"/>
      <param name="ops|expressions_0|cond" value="(c3-c2)/3"/>
      <output name="out_file1" ftype="bed">
        <assert_contents>
          <has_n_lines n="6"/>
          <has_line line="lambda&#9;190&#9;736&#9;nu1&#9;0&#9;+&#9;182.0"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Computes a Python expression for every row, and appends the result, inserts it, or replaces a column with it. Each
expression works on the result of the previous one. Blank lines and lines that begin with `#` are omitted.

- Columns are **c1**, **c2** and so on. A column of numbers is read as numbers even if some cells are `NA` or `.`;
  an expression that needs such a cell as a number cannot be computed for that row.
- An expression may use `+ - * / // % **`, comparisons, the methods of text and lists, and these functions:
  `abs all any bin bool ceil chr divmod exp float floor format hex int len list log log2 log10 map max min oct ord pow range
  reversed round set sorted sqrt str sum type` and `format_float_positional`.

**Examples**

- `c3-c2` is the length of an interval
- `round(c4 / c5, 2)` is a ratio with two decimals
- `c1 + ':' + str(c2)` joins text and a number
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
