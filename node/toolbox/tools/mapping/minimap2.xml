<tool id="minimap2" name="Map with minimap2" version="2.24" profile="24.2">
  <description>A fast pairwise aligner for genomic and spliced nucleotide sequences</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <edam_topics>
    <edam_topic>topic_0102</edam_topic>
    <edam_topic>topic_3168</edam_topic>
  </edam_topics>
  <edam_operations>
    <edam_operation>operation_3198</edam_operation>
    <edam_operation>operation_0491</edam_operation>
  </edam_operations>
  <xrefs>
    <xref type="bio.tools">minimap2</xref>
  </xrefs>
  <requirements>
    <requirement type="package" version="2.24">minimap2</requirement>
    <requirement type="package" version="1.16.1">samtools</requirement>
  </requirements>
  <version_command>minimap2 --version</version_command>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
@ADDTHREADS@
@SORT_MEMORY_BESIDE@
@LINK_READS@
@READ_GROUP@
@LINK_REFERENCE@
#set $format = str($io_options.output_format)
minimap2 -t \${GALAXY_SLOTS:-1}
#if str($analysis_type_selector) != 'none'
-x '$analysis_type_selector'
#end if
#set $i = $indexing_options
#if str($i.k) != ''
-k $i.k
#end if
#if str($i.w) != ''
-w $i.w
#end if
$i.H -I '${i.I}G'
#set $m = $mapping_options
#for $flag, $value in [('-f', $m.f), ('-n', $m.n), ('-m', $m.m), ('-p', $m.p), ('-N', $m.N), ('-g', $m.g), ('-G', $m.G), ('-F', $m.F)]
  #if str($value) != ''
$flag $value
  #end if
#end for
$m.X
#if str($m.secondary) != ''
$m.secondary
#end if
#set $a = $alignment_options
#for $flag, $value in [('-A', $a.A), ('-B', $a.B), ('-O', $a.O), ('-E', $a.E), ('-s', $a.s)]
  #if str($value) != ''
$flag $value
  #end if
#end for
#if str($a.u) != ''
-u $a.u
#end if
$io_options.Y $io_options.eqx
#if str($io_options.cs) != ''
$io_options.cs
#end if
#if $format == 'paf'
$io_options.c reference.fa ${' '.join($read_files)} > '$alignment_output'
#else
-a -L --MD
  #if $group_fields
-R '@RG\t${"\\t".join($group_fields)}'
  #end if
reference.fa ${' '.join($read_files)}
| samtools sort -@ \$addthreads -m \${sort_memory}M -T sort -O bam -o mapped.bam - &&
mv mapped.bam '$alignment_output'
#end if
  ]]></command>
  <inputs>
    <expand macro="reference_source"/>
    <expand macro="reads"/>
    <param name="analysis_type_selector" argument="-x" type="select" label="Select a profile of preset options" help="Options set below override the profile.">
      <option value="map-ont" selected="true">Nanopore reads against a reference (map-ont)</option>
      <option value="map-hifi">PacBio HiFi reads against a reference (map-hifi)</option>
      <option value="map-pb">PacBio CLR reads against a reference (map-pb)</option>
      <option value="sr">Short reads, single or paired (sr)</option>
      <option value="splice">Long reads across introns (splice)</option>
      <option value="splice:hq">PacBio CCS reads across introns (splice:hq)</option>
      <option value="asm5">Assembly against a genome that differs by about 0.1 % (asm5)</option>
      <option value="asm10">Assembly against a genome that differs by about 1 % (asm10)</option>
      <option value="asm20">Assembly against a genome that differs by about 5 % (asm20)</option>
      <option value="ava-ont">Overlaps among Nanopore reads (ava-ont)</option>
      <option value="ava-pb">Overlaps among PacBio CLR reads (ava-pb)</option>
      <option value="none">No profile</option>
    </param>
    <expand macro="read_groups"/>
    <section name="indexing_options" title="Indexing options">
      <param argument="-H" type="boolean" truevalue="-H" falsevalue="" label="Use homopolymer-compressed k-mers" help="For PacBio CLR reads."/>
      <param argument="-k" type="integer" optional="true" min="4" max="28" label="K-mer size"/>
      <param argument="-w" type="integer" optional="true" min="1" label="Minimizer window size"/>
      <param argument="-I" type="integer" value="4" min="1" label="Split the index into parts of about this many billion bases"/>
    </section>
    <section name="mapping_options" title="Mapping options">
      <param argument="-f" type="float" optional="true" min="0" max="1" label="Exclude the most frequent fraction of minimizers"/>
      <param argument="-g" type="integer" optional="true" min="1" label="Stop a chain when there are no minimizers in this many bases"/>
      <param argument="-G" type="integer" optional="true" min="1" label="Maximum length of introns" help="With the splice profiles."/>
      <param argument="-F" type="integer" optional="true" min="1" label="Maximum length of fragments" help="With short reads."/>
      <param argument="-n" type="integer" optional="true" min="1" label="Minimum number of minimizers on a chain"/>
      <param argument="-m" type="integer" optional="true" min="0" label="Minimum score of a chain"/>
      <param argument="-p" type="float" optional="true" min="0" max="1" label="Minimum ratio of secondary to primary score"/>
      <param argument="-N" type="integer" optional="true" min="0" label="Keep at most this many secondary alignments"/>
      <param argument="-X" type="boolean" truevalue="-X" falsevalue="" label="Skip self and dual mappings" help="For comparing all reads with all."/>
      <param name="secondary" type="select" label="Write secondary alignments?">
        <option value="" selected="true">Use the profile's setting</option>
        <option value="--secondary=yes">Yes</option>
        <option value="--secondary=no">No</option>
      </param>
    </section>
    <section name="alignment_options" title="Alignment options">
      <param argument="-A" type="integer" optional="true" min="1" label="Score for a match"/>
      <param argument="-B" type="integer" optional="true" min="0" label="Penalty for a mismatch"/>
      <param argument="-O" type="integer" optional="true" min="0" label="Penalty for opening a gap"/>
      <param argument="-E" type="integer" optional="true" min="0" label="Penalty for extending a gap"/>
      <param argument="-s" type="integer" optional="true" min="0" label="Minimum score of an alignment"/>
      <param argument="-u" type="select" label="How to find splice sites" help="With the splice profiles.">
        <option value="" selected="true">Use the profile's setting</option>
        <option value="f">On the transcript's strand</option>
        <option value="b">On both strands</option>
        <option value="n">Not at all</option>
      </param>
    </section>
    <section name="io_options" title="Output options" expanded="true">
      <param name="output_format" type="select" label="Select an output format">
        <option value="bam" selected="true">BAM, sorted by position</option>
        <option value="paf">PAF</option>
      </param>
      <param argument="-c" type="boolean" truevalue="-c" falsevalue="" label="Write the CIGAR into PAF" help="Alignments are then computed base by base."/>
      <param argument="--cs" type="select" label="Write the cs tag?">
        <option value="" selected="true">No</option>
        <option value="--cs=short">Short form</option>
        <option value="--cs=long">Long form</option>
      </param>
      <param argument="--eqx" type="boolean" truevalue="--eqx" falsevalue="" label="Write = and X instead of M"/>
      <param argument="-Y" type="boolean" truevalue="-Y" falsevalue="" label="Soft clipping for supplementary alignments"/>
    </section>
  </inputs>
  <outputs>
    <data name="alignment_output" format="bam" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="io_options.output_format" value="paf" format="paf"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="paired"/>
        <param name="fastq_input1" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
        <param name="fastq_input2" value="reads_2.fastq.gz" ftype="fastqsanger.gz"/>
      </conditional>
      <param name="analysis_type_selector" value="sr"/>
      <conditional name="rg">
        <param name="rg_selector" value="set_id_auto"/>
      </conditional>
      <output name="alignment_output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="SO:coordinate"/>
          <has_text_matching expression="@RG\tID:[A-Za-z0-9._-]+\tSM:[A-Za-z0-9._-]+\tPL:ILLUMINA\n"/>
          <has_size min="40k"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="mapped 730 sequences"/>
      </assert_stderr>
    </test>
    <test expect_num_outputs="1">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      </conditional>
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="single"/>
        <param name="fastq_input1" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <param name="analysis_type_selector" value="asm5"/>
      <section name="indexing_options">
        <param name="k" value="17"/>
      </section>
      <section name="io_options">
        <param name="output_format" value="paf"/>
        <param name="c" value="true"/>
        <param name="cs" value="--cs=short"/>
      </section>
      <output name="alignment_output" ftype="paf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_n_lines n="1"/>
          <has_line_matching expression="lambda\t6000\t0\t6000\t\+\tlambda\t6000\t0\t6000\t6000\t6000\t60\t.*cg:Z:6000M.*cs:Z::6000.*"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="cached"/>
        <param name="ref_file" value="lambda"/>
      </conditional>
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="single"/>
        <param name="fastq_input1" value="few_1.fastq" ftype="fastqsanger"/>
      </conditional>
      <param name="analysis_type_selector" value="sr"/>
      <output name="alignment_output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <not_has_text text="/test-data/"/>
          <has_text text="SN:lambda&#9;LN:6000"/>
          <has_text_matching expression="@PG\tID:minimap2\t[^\n]* reference\.fa reads_1\.fastq\n"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="mapped 20 sequences"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Aligns sequences against a reference with minimap2: Nanopore and PacBio reads, short reads, RNA across introns, whole
assemblies, or reads against each other.

**Profiles** set many options at once; choose the one that fits the data. Options that are given under the headings below
override the profile's.

**Output**: BAM, sorted by position, with the MD tag; or PAF, a table with one line for each mapping (name, length, start
and end of the query, strand, name, length, start and end of the target, matches, length of the alignment, mapping
quality).
  ]]></help>
  <citations>
    <citation type="doi">10.1093/bioinformatics/bty191</citation>
    <citation type="doi">10.1093/bioinformatics/btab705</citation>
  </citations>
</tool>
