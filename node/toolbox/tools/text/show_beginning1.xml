<tool id="Show beginning1" name="Select first" version="1.0.2" profile="21.05">
  <description>lines from a dataset</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command><![CDATA[
## A workflow step can supply an invalid number. The job then fails, and can be rerun with another value.
if [ '$lineNum' -lt 1 ]; then echo 'Select at least 1 line, not $lineNum.' >&2; exit 1; fi;
head -n ${int(str($lineNum)) + (1 if $header else 0)} -- '$input'
> '$out_file1'
  ]]></command>
  <inputs>
    <param name="lineNum" type="integer" value="10" label="Select first" help="lines"/>
    <param name="input" type="data" format="txt" label="from"/>
    <param name="header" type="boolean" checked="false" label="Dataset has a header" help="The first line is kept and not counted."/>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="lineNum" value="2"/>
      <output name="out_file1" file="expected/first_two.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="17"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="rows.tabular" ftype="tabular"/>
      <param name="lineNum" value="2"/>
      <param name="header" value="true"/>
      <output name="out_file1" file="expected/header_and_two.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="32"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="rows.tabular" ftype="tabular"/>
      <param name="lineNum" value="100"/>
      <param name="header" value="true"/>
      <output name="out_file1" file="rows.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="50"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="lineNum" value="0"/>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Writes the given number of lines from the beginning of a dataset.
  ]]></help>
  <expand macro="cite_coreutils"/>
</tool>
