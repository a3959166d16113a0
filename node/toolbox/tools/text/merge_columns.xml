<tool id="mergeCols1" name="Merge Columns" version="1.0.1" profile="24.2">
  <description>together</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
#set $merged = [str($col1), str($col2)] + [str($one.datacol) for $one in $columns]
LC_ALL=C awk -F '\t' -v columns='${",".join($merged)}' '
BEGIN { many = split(columns, wanted, ",") }
  { sub(/\r\$/, "") }
  \$0 == "" || /^\#/ { next }
{
  merged = "";
  for (i = 1; i <= many; i++) merged = merged \$wanted[i];
  print \$0 "\t" merged
}
' '$input1' > '$out_file1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="tabular" label="Select data"/>
    <param name="col1" type="data_column" data_ref="input1" label="Merge column"/>
    <param name="col2" type="data_column" data_ref="input1" label="with column" help="Need to add more columns? Use the controls below."/>
    <repeat name="columns" title="Columns">
      <param name="datacol" type="data_column" data_ref="input1" label="Add column"/>
    </repeat>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="genes.bed" ftype="bed"/>
      <param name="col1" value="4"/>
      <param name="col2" value="6"/>
      <repeat name="columns">
        <param name="datacol" value="1"/>
      </repeat>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="6"/>
          <has_n_columns n="7"/>
          <has_line line="lambda&#9;190&#9;736&#9;nu1&#9;0&#9;+&#9;nu1+lambda"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Joins the values of the selected columns, without a separator, into a new last column. Blank lines and lines that begin
with `#` are omitted.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
