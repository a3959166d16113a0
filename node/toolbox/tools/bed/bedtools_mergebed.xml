<tool id="bedtools_mergebed" name="bedtools MergeBED" version="2.30.0" profile="24.2">
  <description>combine overlapping/nearby intervals into a single interval</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bedtools_macros.xml</import>
  </macros>
  <expand macro="bedtools_facts">
    <edam_operations>
      <edam_operation>operation_3436</edam_operation>
    </edam_operations>
  </expand>
  <expand macro="bedtools_requirements"/>
  <required_files>
    <include path="strands.awk"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
#set $columns = [str($one.col) for $one in $c_and_o_argument_repeat]
#set $delimiters = {'comma': ',', 'semicolon': ';', 'pipe': '|'}
#set $verbs = [str($one.operation) for $one in $c_and_o_argument_repeat]
#set $datasets = [$input]
@PROVIDE_INTERVALS@
#if str($strand) != ''
#set $needs_all_strands = str($strand) == 'both'
@REQUIRE_STRANDS@
#end if
#if str($sort) == 'true' and not $input.is_of_type('bam')
bedtools sort -header -i $files[0] | bedtools merge -i stdin
#else
bedtools merge -i $files[0]
#end if
#if str($strand) in ('+', '-')
-S '$strand'
#elif str($strand) == 'both'
-s
#end if
-d $distance
#if $columns
-c '${','.join($columns)}' -o '${','.join($verbs)}' -delim '${delimiters[str($delimiter)]}' -prec $precision
#end if
$header > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="bam,@INTERVALS@" label="Merge the intervals of this dataset" help="BAM, BED, bedGraph, GFF or VCF."/>
    <param name="sort" type="boolean" truevalue="true" falsevalue="false" checked="true" label="Sort the intervals first" help="Merging needs intervals that are sorted by chromosome and start. BAM must be sorted by position."/>
    <param name="strand" type="select" label="Calculation based on strandedness?">
      <option value="" selected="true">Overlaps on either strand</option>
      <option value="both">Force strandedness: merge intervals of one strand (-s)</option>
      <option value="+">Merge intervals of the forward strand only (-S +)</option>
      <option value="-">Merge intervals of the reverse strand only (-S -)</option>
    </param>
    <param name="distance" argument="-d" type="integer" value="0" label="Maximum distance between features allowed for features to be merged" help="0 merges features that overlap or touch. A negative number requires that number of overlapping bases."/>
    <repeat name="c_and_o_argument_repeat" title="Applying operations to columns from merged intervals">
      <param name="col" argument="-c" type="data_column" data_ref="input" accept_default="true" label="Specify the column(s) that should be summarized"/>
      <param name="operation" argument="-o" type="select" label="Specify the operation">
        <option value="sum">Sum</option>
        <option value="min">Minimum</option>
        <option value="max">Maximum</option>
        <option value="absmin">Minimum of absolute values</option>
        <option value="absmax">Maximum of absolute values</option>
        <option value="mean">Mean</option>
        <option value="median">Median</option>
        <option value="mode">Mode</option>
        <option value="antimode">Antimode</option>
        <option value="stdev">Standard deviation</option>
        <option value="sstdev">Standard deviation of a sample</option>
        <option value="collapse">List of values, with duplicates</option>
        <option value="distinct">List of values, without duplicates</option>
        <option value="distinct_sort_num">List of values without duplicates, ascending</option>
        <option value="distinct_sort_num_desc">List of values without duplicates, descending</option>
        <option value="distinct_only">List of values that occur once</option>
        <option value="count">Count</option>
        <option value="count_distinct">Count of different values</option>
        <option value="first">First value</option>
        <option value="last">Last value</option>
      </param>
    </repeat>
    <param name="delimiter" argument="-delim" type="select" label="Delimiter of lists">
      <option value="comma" selected="true">Comma</option>
      <option value="semicolon">Semicolon</option>
      <option value="pipe">Pipe</option>
    </param>
    <param name="precision" argument="-prec" type="integer" value="5" min="0" max="20" label="Decimal precision"/>
    <param argument="-header" type="boolean" truevalue="-header" falsevalue="" label="Write the header of the input first"/>
  </inputs>
  <outputs>
    <data name="output" format="bed" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="unsorted.bed" ftype="bed"/>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line line="lambda&#9;100&#9;300"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="marks.bed" ftype="bed"/>
      <param name="sort" value="false"/>
      <param name="distance" value="500"/>
      <repeat name="c_and_o_argument_repeat">
        <param name="col" value="4"/>
        <param name="operation" value="collapse"/>
      </repeat>
      <repeat name="c_and_o_argument_repeat">
        <param name="col" value="5"/>
        <param name="operation" value="mean"/>
      </repeat>
      <param name="delimiter" value="pipe"/>
      <output name="output">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line_matching expression="lambda\t100\t720\tleft\|middle\|overlap\t11\.667"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="marks.bed" ftype="bed"/>
      <param name="strand" value="-"/>
      <output name="output">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="lambda&#9;150&#9;300"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Merges overlapping or nearby intervals. Columns of the merged intervals can be summarized, for instance the names as a
list and the scores as a mean; each summary becomes a column of the output.
  ]]></help>
  <expand macro="bedtools_citations"/>
</tool>
