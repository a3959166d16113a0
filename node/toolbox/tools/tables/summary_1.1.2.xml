<tool id="Summary_Statistics1" name="Summary Statistics" version="1.1.2" profile="24.2">
  <macros>
    <import>summary.xml</import>
  </macros>
  <expand macro="definition" precision="galaxy"/>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="genes.bed" ftype="bed"/>
      <param name="cond" value="c3-c2"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="#sum&#9;mean&#9;stdev&#9;0%&#9;25%&#9;50%&#9;75%&#9;100%"/>
          <has_line_matching expression="^6207\t1034\.5\t679\.02\t207\t561\t963\t1531\.5\t1926$"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cond" value="abs(c4)"/>
      <output name="out_file1">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line_matching expression="^45.5\t11.375\t.*\t1.5\t.*\t30$"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_text text="Summary of 4 values"/>
        <has_text text="Skipped 1 invalid"/>
      </assert_stdout>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="odd_numbers.tabular" ftype="tabular"/>
      <param name="cond" value="abs(c2)"/>
      <output name="out_file1">
        <assert_contents>
          <has_line line="inf&#9;inf&#9;nan&#9;1&#9;4&#9;inf&#9;inf&#9;inf"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_text text="Summary of 4 values"/>
        <has_text text="Skipped 2 invalid"/>
      </assert_stdout>
    </test>
    <test expect_failure="true">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cond" value="c3"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Computes the sum, the mean, the standard deviation of a sample and the quartiles (0 %, 25 %, 50 %, 75 %, 100 %) of a
column, or of a calculation over several columns. Lines in which there is no number, or `nan`, are omitted; the tool
reports how many. `inf` is included. The mean and the standard deviation have six digits; version 1.2.0 keeps all.

**Examples**

- `c5` summarizes the fifth column
- `c3-c2` summarizes the lengths of intervals
- `log(c5^2)` uses a function. Available functions: `abs sign sqrt floor ceiling trunc round signif exp log log2 log10`,
  and the trigonometric and hyperbolic functions
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
