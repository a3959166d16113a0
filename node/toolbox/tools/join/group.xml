<tool id="Grouping1" name="Group" version="2.2.0" profile="24.2">
  <macros>
    <import>../shared/citations.xml</import>
    <xml name="definition" tokens="precision">
      <description>data by a column and perform aggregate operation on other columns</description>
      <edam_operations>
        <edam_operation>operation_3436</edam_operation>
        <edam_operation>operation_2238</edam_operation>
      </edam_operations>
      <command detect_errors="exit_code"><![CDATA[
$__table_program__ group '$input1' '$out_file1' '$groupcol' '$ignorecase' '$ignorelines'
#for $one in $operations
  '$one.optype,$one.opcol,$one.opround,$one.opdefault,@PRECISION@'
#end for
      ]]></command>
      <inputs>
        <param name="input1" type="data" format="tabular" label="Select data" help="A dataset with columns separated by tabs."/>
        <param name="groupcol" type="data_column" data_ref="input1" label="Group by column"/>
        <param name="ignorecase" type="boolean" truevalue="1" falsevalue="0" checked="false" label="Ignore case while grouping?"/>
        <param name="ignorelines" type="select" display="checkboxes" multiple="true" optional="true" label="Ignore lines beginning with these characters">
          <option value="62">&gt;</option>
          <option value="64">@</option>
          <option value="43">+</option>
          <option value="60">&lt;</option>
          <option value="42">*</option>
          <option value="45">-</option>
          <option value="61">=</option>
          <option value="124">|</option>
          <option value="63">?</option>
          <option value="36">$</option>
          <option value="46">.</option>
          <option value="58">:</option>
          <option value="38">&amp;</option>
          <option value="37">%</option>
          <option value="94">^</option>
          <option value="35">#</option>
        </param>
        <repeat name="operations" title="Operation">
          <param name="optype" type="select" label="Type">
            <option value="mean">Mean</option>
            <option value="median">Median</option>
            <option value="mode">Mode</option>
            <option value="max">Maximum</option>
            <option value="min">Minimum</option>
            <option value="sum">Sum</option>
            <option value="length">Count</option>
            <option value="unique">Count Distinct</option>
            <option value="cat">Concatenate</option>
            <option value="cat_uniq">Concatenate Distinct</option>
            <option value="random">Randomly pick</option>
            <yield/>
          </param>
          <param name="opcol" type="data_column" data_ref="input1" label="On column"/>
          <param name="opround" type="select" label="Round result to nearest integer?">
            <option value="no">NO</option>
            <option value="yes">YES</option>
          </param>
          <param name="opdefault" type="float" optional="true" label="Replace non numeric data" help="This number is used for cells such as NA. Without it, such a cell fails the job."/>
        </repeat>
      </inputs>
      <outputs>
        <data name="out_file1" format="tabular" label="${tool.name} on ${on_string}"/>
      </outputs>
    </xml>
  </macros>
  <expand macro="definition" precision="full">
    <option value="sample_std">Standard deviation of a sample (n - 1)</option>
    <option value="std">Standard deviation of a population (n)</option>
  </expand>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="table.tabular" ftype="tabular"/>
      <param name="groupcol" value="1"/>
      <param name="ignorelines" value="35"/>
      <repeat name="operations">
        <param name="optype" value="std"/>
        <param name="opcol" value="2"/>
      </repeat>
      <repeat name="operations">
        <param name="optype" value="sample_std"/>
        <param name="opcol" value="2"/>
      </repeat>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line line="chr1&#9;95&#9;134.35028842544403"/>
          <has_line line="chr10&#9;0&#9;nan"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Groups lines by the value in one column, and applies the selected operations to each group:

- **Mean, Median, Maximum, Minimum, Sum, Standard deviation** need numbers. Any other cell fails the job, unless you
  give a replacement. A first line of column titles is omitted, with a message.
- The standard deviation of a **sample** divides by *n* - 1, and is `nan` for a single value. That of a **population**
  divides by *n*.
- Results have all their digits. If you round them, halves go to the nearest even number.
- **Mode** lists the most frequent values.
- **Count** counts the lines, **Count Distinct** the different values.
- **Concatenate** lists the values with commas, **Concatenate Distinct** each of them once, **Randomly pick** takes one.

The output has one line for each group: its value, then one column for each operation. Groups are sorted by their value.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
