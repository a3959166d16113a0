<tool id="join1" name="Join two Datasets" version="2.1.3" profile="24.2">
  <description>side by side on a specified field</description>
  <macros>
    <import>../shared/citations.xml</import>
    <xml name="fill_value" tokens="name">
      <param name="@NAME@" type="text" value="." label="Fill value">
        <sanitizer sanitize="false"/>
      </param>
    </xml>
  </macros>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ join '$input1' '$out_file1' '$parameters' '$input2' '${input1.metadata.columns or 0}' '${input2.metadata.columns or 0}'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
  </configfiles>
  <inputs>
    <param name="input1" type="data" format="tabular" label="Join"/>
    <param name="field1" type="data_column" data_ref="input1" label="using column"/>
    <param name="input2" type="data" format="tabular" label="with"/>
    <param name="field2" type="data_column" data_ref="input2" label="and column"/>
    <param name="unmatched" type="select" label="Keep lines of first input that do not join with second input">
      <option value="-u">Yes</option>
      <option value="" selected="true">No</option>
    </param>
    <param name="partial" type="select" label="Keep lines of first input that are incomplete" help="Lines that lack the join column.">
      <option value="-p">Yes</option>
      <option value="" selected="true">No</option>
    </param>
    <conditional name="fill_empty_columns">
      <param name="fill_empty_columns_switch" type="select" label="Fill empty columns">
        <option value="no_fill" selected="true">No</option>
        <option value="fill_empty">Yes</option>
      </param>
      <when value="no_fill"/>
      <when value="fill_empty">
        <param name="fill_columns_by" type="select" label="Only fill unjoined rows">
          <option value="fill_unjoined_only" selected="true">Yes</option>
          <option value="fill_all">No</option>
        </param>
        <conditional name="do_fill_empty_columns">
          <param name="column_fill_type" type="select" label="Fill Columns by">
            <option value="single_fill_value" selected="true">Single fill value</option>
            <option value="fill_value_by_column">Values by column</option>
          </param>
          <when value="single_fill_value">
            <expand macro="fill_value" name="fill_value"/>
          </when>
          <when value="fill_value_by_column">
            <repeat name="column_fill1" title="Fill Column for Input 1">
              <param name="column_number1" type="data_column" data_ref="input1" label="Column"/>
              <expand macro="fill_value" name="fill_value1"/>
            </repeat>
            <repeat name="column_fill2" title="Fill Column for Input 2">
              <param name="column_number2" type="data_column" data_ref="input2" label="Column"/>
              <expand macro="fill_value" name="fill_value2"/>
            </repeat>
          </when>
        </conditional>
      </when>
    </conditional>
    <param name="header" type="select" label="Keep the header lines" help="The first lines of both datasets are headers: they are joined and not compared.">
      <option value="-H">Yes</option>
      <option value="" selected="true">No</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <param name="field1" value="3"/>
      <param name="input2" value="right.tabular" ftype="tabular"/>
      <param name="field2" value="1"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="7"/>
          <has_line line="a&#9;1&#9;red&#9;red&#9;R&#9;10"/>
          <has_line line="a&#9;1&#9;red&#9;red&#9;RR&#9;30"/>
          <has_line line="b&#9;2&#9;blue&#9;blue&#9;B&#9;20"/>
          <not_has_text text="green"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <param name="field1" value="3"/>
      <param name="input2" value="right.tabular" ftype="tabular"/>
      <param name="field2" value="1"/>
      <param name="unmatched" value="-u"/>
      <param name="partial" value="-p"/>
      <conditional name="fill_empty_columns">
        <param name="fill_empty_columns_switch" value="fill_empty"/>
        <conditional name="do_fill_empty_columns">
          <param name="fill_value" value="NA"/>
        </conditional>
      </conditional>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="9"/>
          <has_line line="b&#9;4&#9;green&#9;NA&#9;NA&#9;NA"/>
          <has_line line="d&#9;NA&#9;NA&#9;NA&#9;NA&#9;NA"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="genes.bed" ftype="bed"/>
      <param name="field1" value="1"/>
      <param name="input2" value="lambda.genome" ftype="tabular"/>
      <param name="field2" value="1"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="6"/>
          <has_n_columns n="8"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Joins lines of two datasets that have the same value in the chosen columns. Every matching pair of lines becomes one
line: all columns of the first dataset, then all columns of the second. The order is that of the first dataset.

- Values are compared character by character; upper and lower case differ.
- *Fill empty columns* writes a value into empty and missing cells, in unjoined rows or in all.
- A line whose chosen column is empty or missing is incomplete, and joins with nothing.

**Example**: joining `chr1 10 20 geneA` on column 4 with `geneA kinase` on column 1 gives
`chr1 10 20 geneA geneA kinase`.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
