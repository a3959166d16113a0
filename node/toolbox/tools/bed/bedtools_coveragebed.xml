<tool id="bedtools_coveragebed" name="bedtools Compute both the depth and breadth of coverage" version="2.30.0" profile="24.2">
  <description>of features in file B on the features in file A (bedtools coverage)</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bedtools_macros.xml</import>
  </macros>
  <expand macro="bedtools_facts">
    <edam_operations>
      <edam_operation>operation_3230</edam_operation>
    </edam_operations>
  </expand>
  <expand macro="bedtools_requirements"/>
  <required_files>
    <include path="strands.awk"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
#set $datasets = [$inputA] + [$one for $one in $inputB]
@PROVIDE_INTERVALS@
#if str($strand) != ''
#set $needs_all_strands = False
@REQUIRE_STRANDS@
#end if
bedtools coverage -a $files[0] -b ${' '.join($files[1:])}
$report $split $strand
@FRACTIONS@
$sorted $header > '$output'
  ]]></command>
  <inputs>
    <param name="inputA" argument="-a" type="data" format="@INTERVALS@" label="File A (on which coverage is calculated)"/>
    <param name="inputB" argument="-b" type="data" format="bam,@INTERVALS@" multiple="true" min="1" label="File(s) B (for which coverage is calculated)"/>
    <param name="report" type="select" label="Values to report after each entry of A">
      <option value="" selected="true">Overlaps, bases covered, length, fraction covered</option>
      <option value="-hist">A histogram of depths (-hist)</option>
      <option value="-d">The depth at each position (-d)</option>
      <option value="-counts">The number of overlaps (-counts)</option>
      <option value="-mean">The mean depth (-mean)</option>
    </param>
    <expand macro="strand"/>
    <expand macro="fractions"/>
    <expand macro="split"/>
    <param argument="-sorted" type="boolean" truevalue="-sorted" falsevalue="" label="Both files are sorted by chromosome and start" help="Takes much less memory."/>
    <param argument="-header" type="boolean" truevalue="-header" falsevalue="" label="Write the header of A first"/>
  </inputs>
  <outputs>
    <data name="output" format="bed" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="report" value="-hist" format="tabular"/>
        <when input="report" value="-d" format="tabular"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="inputA" value="genes.bed" ftype="bed"/>
      <param name="inputB" value="one.bam" ftype="bam"/>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_n_lines n="6"/>
          <has_n_columns n="10"/>
          <has_line_matching expression="lambda\t710\t2636\tA\t0\t\+\t[0-9]+\t19[0-9]+\t1926\t.*"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="inputA" value="genes.bed" ftype="bed"/>
      <param name="inputB" value="marks.bed,unsorted.bed" ftype="bed"/>
      <param name="report" value="-counts"/>
      <param name="strand" value="-s"/>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_line line="lambda&#9;190&#9;736&#9;nu1&#9;0&#9;+&#9;4"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="inputA" value="marks.bed" ftype="bed"/>
      <param name="inputB" value="two.bam" ftype="bam"/>
      <param name="report" value="-hist"/>
      <section name="fractions">
        <param name="f" value="0.1"/>
      </section>
      <output name="output" ftype="tabular">
        <assert_contents>
          <has_line_matching expression="all\t[0-9]+\t[0-9]+\t360\t.*"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Reports the depth and breadth of coverage of each interval in A by the entries of B. By default four columns are added:
the number of entries of B that overlap, the number of bases that are covered, the length, and the fraction that is
covered.
  ]]></help>
  <expand macro="bedtools_citations"/>
</tool>
