<tool id="wiggle2simple1" name="Wiggle-to-Interval" version="1.0.1" profile="24.2">
  <description>converter</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ wiggle-to-interval '$input' '$out_file1'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="wig" label="Convert"/>
  </inputs>
  <outputs>
    <data name="out_file1" format="interval"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="signal.wig" ftype="wig"/>
      <output name="out_file1" ftype="interval">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line line="lambda&#9;5990&#9;5991&#9;+&#9;2.5"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes a line for each value of a wiggle file, with its chromosome, start, end, strand and value. The file may have
`fixedStep` and `variableStep` sections, and lines of four columns as in bedGraph. In a section without a `span`, each value
covers one base. Starts count from 0, as in BED.

**Example**

    fixedStep chrom=chr1 start=101 step=50 span=10
    4
    2.5

becomes

    chr1  100  110  +  4.0
    chr1  150  160  +  2.5
  ]]></help>
  <expand macro="cite_bigwig"/>
</tool>
