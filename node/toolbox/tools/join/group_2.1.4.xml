<tool id="Grouping1" name="Group" version="2.1.4" profile="24.2">
  <macros>
    <import>group.xml</import>
  </macros>
  <expand macro="definition" precision="galaxy">
    <option value="std">Standard deviation</option>
  </expand>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="table.tabular" ftype="tabular"/>
      <param name="groupcol" value="1"/>
      <param name="ignorelines" value="35"/>
      <repeat name="operations">
        <param name="optype" value="mean"/>
        <param name="opcol" value="2"/>
      </repeat>
      <repeat name="operations">
        <param name="optype" value="mean"/>
        <param name="opcol" value="2"/>
        <param name="opround" value="yes"/>
      </repeat>
      <repeat name="operations">
        <param name="optype" value="cat"/>
        <param name="opcol" value="3"/>
      </repeat>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line line="chr1&#9;105&#9;105&#9;alpha,beta"/>
          <has_line line="chr2&#9;37.5&#9;38&#9;gamma,epsilon"/>
          <has_line line="chr10&#9;7&#9;7&#9;delta"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="genes.bed" ftype="bed"/>
      <param name="groupcol" value="6"/>
      <param name="ignorecase" value="1"/>
      <repeat name="operations">
        <param name="optype" value="length"/>
        <param name="opcol" value="4"/>
      </repeat>
      <repeat name="operations">
        <param name="optype" value="unique"/>
        <param name="opcol" value="3"/>
      </repeat>
      <output name="out_file1">
        <assert_contents>
          <has_line line="+&#9;6&#9;5"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="headed.tabular" ftype="tabular"/>
      <param name="groupcol" value="1"/>
      <repeat name="operations">
        <param name="optype" value="sum"/>
        <param name="opcol" value="2"/>
      </repeat>
      <repeat name="operations">
        <param name="optype" value="length"/>
        <param name="opcol" value="1"/>
      </repeat>
      <output name="out_file1">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="a&#9;4&#9;2"/>
          <has_line line="z&#9;2&#9;1"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_text text="Skipped line 1, which is a header."/>
      </assert_stdout>
    </test>
    <test expect_failure="true">
      <param name="input1" value="table.tabular" ftype="tabular"/>
      <param name="groupcol" value="1"/>
      <param name="ignorelines" value="35"/>
      <repeat name="operations">
        <param name="optype" value="sum"/>
        <param name="opcol" value="3"/>
      </repeat>
      <assert_stderr>
        <has_text text="non float value 'alpha'"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Groups lines by the value in one column, and applies the selected operations to each group:

- **Mean, Median, Maximum, Minimum, Sum, Standard deviation** need numbers. Any other cell fails the job, unless you
  give a replacement. A first line of column titles is omitted, with a message.
- The mean and the standard deviation, which divides by *n*, have six digits. Halves are rounded to the nearest even
  number. Version 2.2.0 keeps all digits, and can also divide by *n* - 1.
- **Mode** lists the most frequent values.
- **Count** counts the lines, **Count Distinct** the different values.
- **Concatenate** lists the values with commas, **Concatenate Distinct** each of them once, **Randomly pick** takes one.

The output has one line for each group: its value, then one column for each operation. Groups are sorted by their value.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
