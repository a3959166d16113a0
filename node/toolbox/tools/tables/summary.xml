<tool id="Summary_Statistics1" name="Summary Statistics" version="1.2.0" profile="24.2">
  <macros>
    <import>../shared/citations.xml</import>
    <xml name="definition" tokens="precision">
      <description>for any numerical column</description>
      <edam_operations>
        <edam_operation>operation_2238</edam_operation>
      </edam_operations>
      <command detect_errors="exit_code"><![CDATA[
$__table_program__ summary '$input' '$out_file1' '$parameters' @PRECISION@
      ]]></command>
      <configfiles>
        <inputs name="parameters"/>
      </configfiles>
      <inputs>
        <param name="input" type="data" format="tabular" label="Summary statistics on" help="A dataset with columns separated by tabs."/>
        <param name="cond" type="text" value="c5" label="Column or expression" help="A column such as c5, or a calculation such as c3-c2 or log(c5).">
          <sanitizer sanitize="false"/>
          <validator type="empty_field" message="A column or an expression is needed."/>
          <validator type="length" max="4000" message="The expression is longer than 4000 characters."/>
        </param>
      </inputs>
      <outputs>
        <data name="out_file1" format="tabular" label="${tool.name} on ${on_string}"/>
      </outputs>
    </xml>
  </macros>
  <expand macro="definition" precision="full"/>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="genes.bed" ftype="bed"/>
      <param name="cond" value="c3-c2"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="#sum&#9;mean&#9;stdev&#9;0%&#9;25%&#9;50%&#9;75%&#9;100%&#9;population_stdev"/>
          <has_line_matching expression="^6207\t1034\.5\t679\.0198082530\d*\t207\t561\t963\t1531\.5\t1926\t619\.8574432883\d*$"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Computes the sum, the mean, the standard deviation and the quartiles (0 %, 25 %, 50 %, 75 %, 100 %) of a column, or of a
calculation over several columns, with all their digits. `stdev` is the deviation of a sample, which divides by *n* - 1;
`population_stdev` divides by *n*.

Lines in which there is no number, or `nan`, are omitted; the tool reports how many. `inf` is included.

**Examples**

- `c5` summarizes the fifth column
- `c3-c2` summarizes the lengths of intervals
- `log(c5^2)` uses a function. Available functions: `abs sign sqrt floor ceiling trunc round signif exp log log2 log10`,
  and the trigonometric and hyperbolic functions
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
