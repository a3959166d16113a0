<tool id="datamash_transpose" name="Transpose" version="1.7" profile="24.2">
  <description>rows and columns of a table</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <requirements>
    <requirement type="package" version="1.7">datamash</requirement>
  </requirements>
  <version_command>datamash --version | head -n 1</version_command>
  <command detect_errors="exit_code"><![CDATA[
sh '$__tool_directory__/../shared/without-cr.sh' '$in_file' table.txt &&
LC_ALL=C datamash $strict transpose < table.txt > '$out_file'
  ]]></command>
  <inputs>
    <param name="in_file" type="data" format="tabular" label="Input tabular dataset"/>
    <param name="strict" type="boolean" truevalue="" falsevalue="--no-strict --filler=" checked="true" label="All rows must have the same number of columns" help="If not, missing values become empty cells."/>
  </inputs>
  <outputs>
    <data name="out_file" format="tabular" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="in_file" value="genes.bed" ftype="bed"/>
      <output name="out_file" ftype="tabular">
        <assert_contents>
          <has_n_lines n="6"/>
          <has_line line="nu1&#9;A&#9;W&#9;B&#9;C&#9;nu3"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="left.tabular" ftype="tabular"/>
      <param name="strict" value="false"/>
      <output name="out_file">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line line="red&#9;blue&#9;red&#9;green&#9;&#9;red"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="in_file" value="left.tabular" ftype="tabular"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Transposes a table: the first column becomes the first row, the second column the second row, and so on.
  ]]></help>
  <expand macro="cite_datamash"/>
</tool>
