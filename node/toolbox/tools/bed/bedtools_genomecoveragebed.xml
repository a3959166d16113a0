<tool id="bedtools_genomecoveragebed" name="bedtools Genome Coverage" version="2.30.0" profile="24.2">
  <description>compute the coverage over an entire genome</description>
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
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
#if str($input_type.input_type_select) == 'bed'
#set $genome = $input_type.genome
@GENOME@
#set $datasets = [$input_type.input]
@PROVIDE_INTERVALS@
#if str($input_type.sort) == 'true'
bedtools sort -i $files[0] | bedtools genomecov -i stdin -g genome.txt
#else
bedtools genomecov -i $files[0] -g genome.txt
#end if
#else
bedtools genomecov -ibam '$input_type.input' $input_type.pc $input_type.du
#if str($input_type.fs) != ''
-fs $input_type.fs
#end if
#end if
#if str($report.report_select) == 'bg'
$report.zero_regions -scale ${'%.10g' % float(str($report.scale))}
#elif str($report.report_select) == 'hist'
#if str($report.max) != ''
-max $report.max
#end if
#else
-$report.report_select -scale ${'%.10g' % float(str($report.scale))}
#end if
$split
#if str($strand) != ''
-strand '$strand'
#end if
$end > '$output'
  ]]></command>
  <inputs>
    <conditional name="input_type">
      <param name="input_type_select" type="select" label="Input type">
        <option value="bed">BED/bedGraph/GFF/VCF</option>
        <option value="bam" selected="true">BAM</option>
      </param>
      <when value="bed">
        <param name="input" argument="-i" type="data" format="@INTERVALS@" label="Intervals"/>
        <param name="sort" type="boolean" truevalue="true" falsevalue="false" checked="true" label="Sort the intervals first" help="They must be grouped by chromosome."/>
        <expand macro="genome"/>
      </when>
      <when value="bam">
        <param name="input" argument="-ibam" type="data" format="bam" label="BAM file" help="Sorted by position."/>
        <param argument="-pc" type="boolean" truevalue="-pc" falsevalue="" label="Coverage of fragments, from the first read of a pair to the second"/>
        <param argument="-fs" type="integer" optional="true" min="1" label="Use fragments of this size instead of reads"/>
        <param argument="-du" type="boolean" truevalue="-du" falsevalue="" label="Change the strand of second reads" help="So that both reads of a pair are on one strand."/>
      </when>
    </conditional>
    <conditional name="report">
      <param name="report_select" type="select" label="Output type">
        <option value="bg" selected="true">BedGraph coverage file</option>
        <option value="hist">Data suitable for Histogram</option>
        <option value="d">Depth at each position, counted from 1 (-d)</option>
        <option value="dz">Depth at each position that is covered, counted from 0 (-dz)</option>
      </param>
      <when value="bg">
        <param name="zero_regions" type="boolean" truevalue="-bga" falsevalue="-bg" checked="false" label="Report regions with zero coverage" help="-bga"/>
        <expand macro="scale"/>
      </when>
      <when value="hist">
        <param argument="-max" type="integer" optional="true" min="1" label="Combine all positions with a depth of at least this"/>
      </when>
      <when value="d">
        <expand macro="scale"/>
      </when>
      <when value="dz">
        <expand macro="scale"/>
      </when>
    </conditional>
    <expand macro="split"/>
    <param argument="-strand" type="select" label="Calculate coverage based on">
      <option value="" selected="true">both strands combined</option>
      <option value="+">positive strand only</option>
      <option value="-">negative strand only</option>
    </param>
    <param name="end" type="select" label="Positions to count">
      <option value="" selected="true">The whole interval</option>
      <option value="-5">The 5' end only (-5)</option>
      <option value="-3">The 3' end only (-3)</option>
    </param>
  </inputs>
  <outputs>
    <data name="output" format="tabular" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="report.report_select" value="bg" format="bedgraph"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <conditional name="input_type">
        <param name="input_type_select" value="bam"/>
        <param name="input" value="one.bam" ftype="bam"/>
      </conditional>
      <conditional name="report">
        <param name="report_select" value="bg"/>
        <param name="zero_regions" value="true"/>
        <param name="scale" value="2"/>
      </conditional>
      <output name="output" ftype="bedgraph">
        <assert_contents>
          <has_n_columns n="4"/>
          <has_line_matching expression="lambda\t[0-9]+\t6000\t[0-9]*[02468]"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <conditional name="input_type">
        <param name="input_type_select" value="bed"/>
        <param name="input" value="unsorted.bed" ftype="bed"/>
        <conditional name="genome">
          <param name="genome_select" value="table"/>
          <param name="file" value="lambda.genome" ftype="tabular"/>
        </conditional>
      </conditional>
      <conditional name="report">
        <param name="report_select" value="hist"/>
      </conditional>
      <output name="output" ftype="tabular">
        <assert_contents>
          <has_line line="lambda&#9;0&#9;5690&#9;6000&#9;0.948333"/>
          <has_line line="lambda&#9;2&#9;50&#9;6000&#9;0.00833333"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <conditional name="input_type">
        <param name="input_type_select" value="bed"/>
        <param name="input" value="marks.bed" ftype="bed"/>
        <conditional name="genome">
          <param name="genome_select" value="fasta"/>
          <param name="file" value="lambda.fa" ftype="fasta"/>
        </conditional>
      </conditional>
      <conditional name="report">
        <param name="report_select" value="d"/>
      </conditional>
      <param name="strand" value="+"/>
      <output name="output">
        <assert_contents>
          <has_n_lines n="6000"/>
          <has_line line="lambda&#9;101&#9;1"/>
          <has_line line="lambda&#9;250&#9;0"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Computes how often each position of a genome is covered by reads or intervals: as bedGraph for genome browsers, as a
histogram of depths, or for each position.

The histogram has the columns chromosome, depth, number of bases with that depth, length of the chromosome, and fraction.
Its last lines, named *genome*, are for all chromosomes together.
  ]]></help>
  <expand macro="bedtools_citations"/>
</tool>
