<tool id="bedtools_intersectbed" name="bedtools Intersect intervals" version="2.30.0" profile="24.2">
  <description>find overlapping intervals in various ways</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bedtools_macros.xml</import>
  </macros>
  <expand macro="bedtools_facts">
    <edam_operations>
      <edam_operation>operation_3695</edam_operation>
    </edam_operations>
  </expand>
  <expand macro="bedtools_requirements"/>
  <required_files>
    <include path="strands.awk"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
#if str($reduce_or_iterate.selector) == 'iterate'
#set $datasets = [$inputA, $reduce_or_iterate.inputB]
#else
#set $datasets = [$inputA] + [$one for $one in $reduce_or_iterate.inputB]
#end if
@PROVIDE_INTERVALS@
#if str($strand) != ''
#set $needs_all_strands = False
@REQUIRE_STRANDS@
#end if
bedtools intersect -a $files[0] -b ${' '.join($files[1:])}
#if str($reduce_or_iterate.selector) == 'reduce'
  #if str($reduce_or_iterate.names) == 'true'
-names
    #for $one in $reduce_or_iterate.inputB
'${''.join([letter if letter.isalnum() or letter in '._-' else '_' for letter in str($one.element_identifier)]).lstrip('-')}'
    #end for
  #end if
$reduce_or_iterate.sortout
#end if
$strand
@FRACTIONS@
#if str($overlap_mode) not in ('', 'None')
${' '.join(str($overlap_mode).split(','))}
#end if
$report $split $sorted $bed $header > '$output'
  ]]></command>
  <inputs>
    <param name="inputA" argument="-a" type="data" format="bam,@INTERVALS@" label="File A to intersect with B" help="BAM, BED, bedGraph, GFF or VCF."/>
    <conditional name="reduce_or_iterate">
      <param name="selector" type="select" label="Combined or separate output files">
        <option value="iterate" selected="true">One output file per 'input B' file</option>
        <option value="reduce">Single output containing intersections of any 'input B' lines with A</option>
      </param>
      <when value="iterate">
        <param name="inputB" argument="-b" type="data" format="bam,@INTERVALS@" label="File B to intersect with A"/>
      </when>
      <when value="reduce">
        <param name="inputB" argument="-b" type="data" format="bam,@INTERVALS@" multiple="true" min="1" label="File(s) B to intersect with A"/>
        <param name="names" argument="-names" type="boolean" truevalue="true" falsevalue="false" label="Report the name of the B file for each entry" help="Applies when the output includes entries of B."/>
        <param argument="-sortout" type="boolean" truevalue="-sortout" falsevalue="" label="Sort the entries of B for each entry of A"/>
      </when>
    </conditional>
    <expand macro="strand"/>
    <param name="overlap_mode" type="select" multiple="true" optional="true" display="checkboxes" label="What should be written to the output file?" help="By default, the overlapping parts of A are written.">
      <option value="-wa">The original entry in A for each overlap (-wa)</option>
      <option value="-wb">The original entry in B for each overlap (-wb)</option>
      <option value="-wo">The entries of A and B, and the number of bases of their overlap (-wo)</option>
      <option value="-wao">The same, and entries of A without overlap too (-wao)</option>
      <option value="-loj">The entries of A and B, and entries of A without overlap too (-loj)</option>
    </param>
    <param name="report" type="select" label="Once for each entry of A">
      <option value="" selected="true">No: for each overlap</option>
      <option value="-u">Write the entry of A once if there is any overlap (-u)</option>
      <option value="-v">Write the entries of A that have no overlap (-v)</option>
      <option value="-c">Write the number of overlaps (-c)</option>
      <option value="-C">Write the number of overlaps for each file of B (-C)</option>
    </param>
    <expand macro="fractions"/>
    <expand macro="split"/>
    <param argument="-sorted" type="boolean" truevalue="-sorted" falsevalue="" label="Both files are sorted by chromosome and start" help="Takes much less memory."/>
    <param argument="-bed" type="boolean" truevalue="-bed" falsevalue="" label="When A is BAM, write BED"/>
    <param argument="-header" type="boolean" truevalue="-header" falsevalue="" label="Write the header of A first"/>
  </inputs>
  <outputs>
    <data name="output" format_source="inputA" metadata_source="inputA" label="${tool.name} on ${on_string}">
      <change_format>
        <expand macro="plain_vcf" input="inputA"/>
        <when input="bed" value="-bed" format="bed"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="inputA" value="genes.bed" ftype="bed"/>
      <conditional name="reduce_or_iterate">
        <param name="selector" value="iterate"/>
        <param name="inputB" value="marks.bed" ftype="bed"/>
      </conditional>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_n_lines n="4"/>
          <has_line line="lambda&#9;190&#9;200&#9;nu1&#9;0&#9;+"/>
          <has_line line="lambda&#9;710&#9;720&#9;A&#9;0&#9;+"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="inputA" value="genes.bed" ftype="bed"/>
      <conditional name="reduce_or_iterate">
        <param name="selector" value="reduce"/>
        <param name="inputB" value="marks.bed,calls.vcf"/>
        <param name="names" value="true"/>
      </conditional>
      <param name="overlap_mode" value="-wa,-wb"/>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_line_matching expression="lambda\t190\t736\tnu1\t0\t\+\tmarks\.bed\tlambda\t150\t300\tmiddle\t20\t-"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="inputA" value="one.bam" ftype="bam"/>
      <conditional name="reduce_or_iterate">
        <param name="selector" value="iterate"/>
        <param name="inputB" value="marks.bed" ftype="bed"/>
      </conditional>
      <param name="report" value="-v"/>
      <section name="fractions">
        <param name="f" value="0.5"/>
      </section>
      <param name="bed" value="true"/>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_n_lines min="200" max="366"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="inputA" value="one.bam" ftype="bam"/>
      <conditional name="reduce_or_iterate">
        <param name="selector" value="iterate"/>
        <param name="inputB" value="marks.bed" ftype="bed"/>
      </conditional>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <has_text text="SN:lambda"/>
          <has_size max="20k"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Finds where intervals of A and B overlap, and writes the overlaps, the entries that overlap, those that do not, or how
many overlaps there are. A and B may be BAM, BED, bedGraph, GFF or VCF. BAM input gives BAM output unless you select
BED.

- Default: the parts of A that overlap.
- **-wa**: the whole entries of A. **-wa -wb**: the entries of A and B side by side. **-loj**: the same, with entries of
  A without an overlap.
- Set a minimum fraction to require more than one base of overlap.
- For large files, sort both and select the option for sorted input, which saves memory.
  ]]></help>
  <expand macro="bedtools_citations"/>
</tool>
