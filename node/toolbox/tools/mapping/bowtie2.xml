<tool id="bowtie2" name="Bowtie2" version="2.5.0" profile="24.2">
  <description>- map reads against reference genome</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <edam_topics>
    <edam_topic>topic_0102</edam_topic>
    <edam_topic>topic_3168</edam_topic>
  </edam_topics>
  <edam_operations>
    <edam_operation>operation_3198</edam_operation>
  </edam_operations>
  <xrefs>
    <xref type="bio.tools">bowtie2</xref>
  </xrefs>
  <requirements>
    <requirement type="package" version="2.5.0">bowtie2</requirement>
    <requirement type="package" version="1.16.1">samtools</requirement>
  </requirements>
  <version_command>bowtie2 --version | sed -n '1s/.*version //p'</version_command>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
@ADDTHREADS@
@SORT_MEMORY_BESIDE@
@LINK_READS@
@READ_GROUP@
#if str($reference_source.reference_source_selector) == 'cached'
  #set $path = str($reference_source.ref_file.fields.path)
if [ -e '${path}.1.bt2l' ]; then ending=bt2l; else ending=bt2; fi &&
for part in 1 2 3 4 rev.1 rev.2; do ln -s '${path}'.\$part.\$ending genome.\$part.\$ending || exit 1; done &&
#else
@LINK_REFERENCE@
bowtie2-build --quiet --threads \${GALAXY_SLOTS:-1} reference.fa genome &&
#end if
#set $unaligned = str($unaligned_file) == 'true'
#set $aligned = str($aligned_file) == 'true'
{ bowtie2 -p \${GALAXY_SLOTS:-1} -x genome
#if $layout == 'single'
-U ${read_files[0]}
  #if $unaligned
--un-gz unaligned.gz
  #end if
  #if $aligned
--al-gz aligned.gz
  #end if
#else
-1 ${read_files[0]} -2 ${read_files[1]}
  #if $unaligned
--un-conc-gz unaligned.%.gz
  #end if
  #if $aligned
--al-conc-gz aligned.%.gz
  #end if
  #if str($paired_options.paired_options_selector) == 'yes'
-I $paired_options.I -X $paired_options.X $paired_options.orientation $paired_options.no_mixed $paired_options.no_discordant $paired_options.dovetail $paired_options.no_contain $paired_options.no_overlap
  #end if
#end if
#for $number, $field in enumerate($group_fields)
  #if $number == 0
--rg-id '${field[3:]}'
  #else
--rg '$field'
  #end if
#end for
#if str($analysis_type.analysis_type_selector) == 'simple'
$analysis_type.presets
#else
  #set $i = $analysis_type.input_options
-s $i.skip -5 $i.trim5 -3 $i.trim3 $i.phred
  #if str($i.upto) != ''
-u $i.upto
  #end if
  #set $a = $analysis_type.alignment_options
-N $a.N -L $a.L --dpad $a.dpad --gbar $a.gbar $a.ignore_quals $a.nofw $a.norc $a.mode
  #set $s = $analysis_type.scoring_options
--mp '${s.mp_max},${s.mp_min}' --np $s.np --rdg '${s.rdg_open},${s.rdg_extend}' --rfg '${s.rfg_open},${s.rfg_extend}'
  #if str($a.mode) == '--local'
--ma $s.ma
  #end if
  #set $r = $analysis_type.reporting_options
  #if str($r.reporting.selector) == 'k'
-k $r.reporting.k
  #elif str($r.reporting.selector) == 'a'
-a
  #end if
-D $r.D -R $r.R --seed $r.seed
#end if
$sam_options.no_unal $sam_options.omit_sec_seq $sam_options.xeq 2> mapping.txt
| samtools sort -@ \$addthreads -m \${sort_memory}M -T sort -O bam -o mapped.bam - || { cat mapping.txt >&2; exit 1; }; } &&
cat mapping.txt >&2 &&
mv mapped.bam '$output'
#if str($save_mapping_stats) == 'true'
&& mv mapping.txt '$mapping_stats'
#end if
#if $layout == 'single'
  #if $unaligned
&& mv unaligned.gz '$output_unaligned_reads_l'
  #end if
  #if $aligned
&& mv aligned.gz '$output_aligned_reads_l'
  #end if
#else
  #if $unaligned
&& mv unaligned.1.gz '$output_unaligned_reads_l' && mv unaligned.2.gz '$output_unaligned_reads_r'
  #end if
  #if $aligned
&& mv aligned.1.gz '$output_aligned_reads_l' && mv aligned.2.gz '$output_aligned_reads_r'
  #end if
#end if
  ]]></command>
  <inputs>
    <expand macro="reads" formats="fastqsanger,fastqsanger.gz"/>
    <param name="unaligned_file" type="boolean" truevalue="true" falsevalue="false" checked="false" label="Write unaligned reads (in fastq format) to separate file(s)" help="For pairs, those that do not align concordantly. Compressed."/>
    <param name="aligned_file" type="boolean" truevalue="true" falsevalue="false" checked="false" label="Write aligned reads (in fastq format) to separate file(s)" help="For pairs, those that align concordantly. Compressed."/>
    <conditional name="paired_options">
      <param name="paired_options_selector" type="select" label="Do you want to set paired-end options?" help="Has no effect for single reads.">
        <option value="no" selected="true">No</option>
        <option value="yes">Yes</option>
      </param>
      <when value="no"/>
      <when value="yes">
        <param argument="-I" type="integer" value="0" min="0" label="Minimum fragment length"/>
        <param argument="-X" type="integer" value="500" min="0" label="Maximum fragment length"/>
        <param name="orientation" type="select" label="Orientation of the mates">
          <option value="--fr" selected="true">--fr: forward and reverse, facing each other (Illumina paired-end)</option>
          <option value="--rf">--rf: reverse and forward, facing away (Illumina mate pairs)</option>
          <option value="--ff">--ff: both forward</option>
        </param>
        <param argument="--no-mixed" type="boolean" truevalue="--no-mixed" falsevalue="" label="No alignments of single mates"/>
        <param argument="--no-discordant" type="boolean" truevalue="--no-discordant" falsevalue="" label="No discordant alignments"/>
        <param argument="--dovetail" type="boolean" truevalue="--dovetail" falsevalue="" label="Mates that extend past each other are concordant"/>
        <param argument="--no-contain" type="boolean" truevalue="--no-contain" falsevalue="" label="Not concordant when one mate contains the other"/>
        <param argument="--no-overlap" type="boolean" truevalue="--no-overlap" falsevalue="" label="Not concordant when mates overlap"/>
      </when>
    </conditional>
    <expand macro="reference_source" table="bowtie2_indexes"/>
    <expand macro="read_groups"/>
    <conditional name="analysis_type">
      <param name="analysis_type_selector" type="select" label="Select analysis mode">
        <option value="simple" selected="true">1: Default setting only</option>
        <option value="full">2: Full parameter list</option>
      </param>
      <when value="simple">
        <param name="presets" type="select" label="Do you want to use presets?">
          <option value="" selected="true">No, just use defaults</option>
          <option value="--very-fast">Very fast end-to-end (--very-fast)</option>
          <option value="--fast">Fast end-to-end (--fast)</option>
          <option value="--sensitive">Sensitive end-to-end (--sensitive)</option>
          <option value="--very-sensitive">Very sensitive end-to-end (--very-sensitive)</option>
          <option value="--local --very-fast-local">Very fast local (--very-fast-local)</option>
          <option value="--local --fast-local">Fast local (--fast-local)</option>
          <option value="--local --sensitive-local">Sensitive local (--sensitive-local)</option>
          <option value="--local --very-sensitive-local">Very sensitive local (--very-sensitive-local)</option>
        </param>
      </when>
      <when value="full">
        <section name="input_options" title="Input">
          <param name="skip" argument="-s" type="integer" value="0" min="0" label="Skip the first reads or pairs"/>
          <param name="upto" argument="-u" type="integer" optional="true" min="1" label="Align only this many reads or pairs" help="Leave empty to align all reads."/>
          <param name="trim5" argument="-5" type="integer" value="0" min="0" label="Trim bases from the 5' end"/>
          <param name="trim3" argument="-3" type="integer" value="0" min="0" label="Trim bases from the 3' end"/>
          <param name="phred" type="select" label="Encoding of the qualities">
            <option value="--phred33" selected="true">Phred+33 (Sanger)</option>
            <option value="--phred64">Phred+64 (old Illumina)</option>
          </param>
        </section>
        <section name="alignment_options" title="Alignment">
          <param name="mode" type="select" label="Kind of alignment">
            <option value="--end-to-end" selected="true">End to end: the whole read must align</option>
            <option value="--local">Local: ends may be clipped</option>
          </param>
          <param argument="-N" type="integer" value="0" min="0" max="1" label="Mismatches allowed in a seed"/>
          <param argument="-L" type="integer" value="22" min="4" max="31" label="Length of seeds"/>
          <param argument="--dpad" type="integer" value="15" min="0" label="Extra reference bases on the sides of the alignment table"/>
          <param argument="--gbar" type="integer" value="4" min="1" label="No gaps within this many bases of the ends"/>
          <param argument="--ignore-quals" type="boolean" truevalue="--ignore-quals" falsevalue="" label="Treat all qualities as 30"/>
          <param argument="--nofw" type="boolean" truevalue="--nofw" falsevalue="" label="Do not align the forward strand"/>
          <param argument="--norc" type="boolean" truevalue="--norc" falsevalue="" label="Do not align the reverse strand"/>
        </section>
        <section name="scoring_options" title="Scores">
          <param argument="--ma" type="integer" value="2" min="0" label="Bonus for a match" help="In local alignments only."/>
          <param name="mp_max" argument="--mp" type="integer" value="6" min="0" label="Maximum penalty for a mismatch"/>
          <param name="mp_min" argument="--mp" type="integer" value="2" min="0" label="Minimum penalty for a mismatch"/>
          <param argument="--np" type="integer" value="1" min="0" label="Penalty for an ambiguous base"/>
          <param name="rdg_open" argument="--rdg" type="integer" value="5" min="0" label="Penalty for opening a gap in the read"/>
          <param name="rdg_extend" argument="--rdg" type="integer" value="3" min="0" label="Penalty for extending a gap in the read"/>
          <param name="rfg_open" argument="--rfg" type="integer" value="5" min="0" label="Penalty for opening a gap in the reference"/>
          <param name="rfg_extend" argument="--rfg" type="integer" value="3" min="0" label="Penalty for extending a gap in the reference"/>
        </section>
        <section name="reporting_options" title="Reporting and effort">
          <conditional name="reporting">
            <param name="selector" type="select" label="Alignments to report">
              <option value="best" selected="true">The best one, with mapping quality</option>
              <option value="k">Up to a given number</option>
              <option value="a">All (very slow)</option>
            </param>
            <when value="best"/>
            <when value="k">
              <param argument="-k" type="integer" value="2" min="1" label="Alignments for each read"/>
            </when>
            <when value="a"/>
          </conditional>
          <param argument="-D" type="integer" value="15" min="0" label="Give up after this many failed extensions in a row"/>
          <param argument="-R" type="integer" value="2" min="0" label="Sets of seeds to try for reads with repetitive seeds"/>
          <param argument="--seed" type="integer" value="0" min="0" label="Random seed"/>
        </section>
      </when>
    </conditional>
    <section name="sam_options" title="Output options">
      <param argument="--no-unal" type="boolean" truevalue="--no-unal" falsevalue="" label="Exclude reads that do not align"/>
      <param argument="--omit-sec-seq" type="boolean" truevalue="--omit-sec-seq" falsevalue="" label="Exclude bases and qualities of secondary alignments"/>
      <param argument="--xeq" type="boolean" truevalue="--xeq" falsevalue="" label="Write = and X instead of M"/>
    </section>
    <param name="save_mapping_stats" type="boolean" truevalue="true" falsevalue="false" checked="false" label="Save the bowtie2 mapping statistics to the history"/>
  </inputs>
  <outputs>
    <data name="output_unaligned_reads_l" format="fastqsanger.gz" label="${tool.name} on ${on_string}: unaligned reads">
      <filter>unaligned_file</filter>
    </data>
    <data name="output_unaligned_reads_r" format="fastqsanger.gz" label="${tool.name} on ${on_string}: unaligned reads (reverse)">
      <filter>unaligned_file and fastq_input['fastq_input_selector'] != 'single'</filter>
    </data>
    <data name="output_aligned_reads_l" format="fastqsanger.gz" label="${tool.name} on ${on_string}: aligned reads">
      <filter>aligned_file</filter>
    </data>
    <data name="output_aligned_reads_r" format="fastqsanger.gz" label="${tool.name} on ${on_string}: aligned reads (reverse)">
      <filter>aligned_file and fastq_input['fastq_input_selector'] != 'single'</filter>
    </data>
    <data name="output" format="bam" label="${tool.name} on ${on_string}: alignments"/>
    <data name="mapping_stats" format="txt" label="${tool.name} on ${on_string}: mapping stats">
      <filter>save_mapping_stats</filter>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="2">
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="paired"/>
        <param name="fastq_input1" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
        <param name="fastq_input2" value="reads_2.fastq.gz" ftype="fastqsanger.gz"/>
      </conditional>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <conditional name="rg">
        <param name="rg_selector" value="set"/>
        <param name="ID" value="one"/>
        <param name="SM" value="phage lambda"/>
      </conditional>
      <param name="save_mapping_stats" value="true"/>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="SO:coordinate"/>
          <has_text text="@RG&#9;ID:one&#9;SM:phage lambda&#9;PL:ILLUMINA"/>
          <has_size min="40k"/>
        </assert_contents>
      </output>
      <output name="mapping_stats" ftype="txt">
        <assert_contents>
          <has_text text="365 reads; of these:"/>
          <has_line_matching expression="9[0-9]\.[0-9]+% overall alignment rate"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="3">
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="single"/>
        <param name="fastq_input1" value="few_1.fastq" ftype="fastqsanger"/>
      </conditional>
      <param name="unaligned_file" value="true"/>
      <param name="aligned_file" value="true"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      </conditional>
      <conditional name="analysis_type">
        <param name="analysis_type_selector" value="full"/>
        <section name="input_options">
          <param name="trim5" value="3"/>
        </section>
        <section name="alignment_options">
          <param name="mode" value="--local"/>
        </section>
        <section name="reporting_options">
          <conditional name="reporting">
            <param name="selector" value="k"/>
            <param name="k" value="3"/>
          </conditional>
        </section>
      </conditional>
      <section name="sam_options">
        <param name="no_unal" value="true"/>
      </section>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_size min="1.6k"/>
        </assert_contents>
      </output>
      <output name="output_aligned_reads_l" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_n_lines min="60" max="80"/>
        </assert_contents>
      </output>
      <output name="output_unaligned_reads_l" ftype="fastqsanger.gz">
        <assert_contents>
          <has_size max="5k"/>
        </assert_contents>
      </output>
      <assert_command>
        <has_text text="-k 3"/>
        <has_text text="--ma 2"/>
      </assert_command>
    </test>
    <test expect_num_outputs="3">
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="paired_collection"/>
        <param name="fastq_input1">
          <collection type="paired">
            <element name="forward" value="few_1.fastq" ftype="fastqsanger"/>
            <element name="reverse" value="few_2.fastq" ftype="fastqsanger"/>
          </collection>
        </param>
      </conditional>
      <param name="unaligned_file" value="true"/>
      <conditional name="paired_options">
        <param name="paired_options_selector" value="yes"/>
        <param name="X" value="800"/>
        <param name="no_mixed" value="true"/>
      </conditional>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <conditional name="analysis_type">
        <param name="analysis_type_selector" value="simple"/>
        <param name="presets" value="--very-fast"/>
      </conditional>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_size min="1.6k"/>
        </assert_contents>
      </output>
      <output name="output_unaligned_reads_l" ftype="fastqsanger.gz">
        <assert_contents>
          <has_size max="9k"/>
        </assert_contents>
      </output>
      <output name="output_unaligned_reads_r" ftype="fastqsanger.gz">
        <assert_contents>
          <has_size max="9k"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="20 reads; of these:"/>
      </assert_stderr>
      <assert_command>
        <has_text text="--no-mixed"/>
        <has_text text="--very-fast"/>
      </assert_command>
    </test>
    <test expect_num_outputs="1">
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="single"/>
        <param name="fastq_input1" value="few_1.fastq" ftype="fastqsanger"/>
      </conditional>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="cached"/>
        <param name="ref_file" value="lambda"/>
      </conditional>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <not_has_text text="/test-data/"/>
          <has_text text="SN:lambda&#9;LN:6000"/>
          <has_text_matching expression="@PG\tID:bowtie2\t[^\n]*-x genome "/>
        </assert_contents>
      </output>
      <assert_command>
        <has_text text="bowtie2-build" negate="true"/>
      </assert_command>
      <assert_stderr>
        <has_text text="20 reads; of these:"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Maps reads of about 50 to 1000 bases against a reference genome with Bowtie 2, and writes the alignments as BAM, sorted
by position. Gaps, single and paired reads are supported, and local alignments, in which the ends of a read may be
clipped.

**Reference**: a genome from the history is indexed for every job. If the operator of this node has added indexes, *Use
a built-in genome index* offers them.

**Presets** choose between speed and sensitivity; *local* allows clipped ends. With the full list each option can be set
individually. Its defaults are those of the sensitive end-to-end preset.

**Read groups** identify which sample and run a read belongs to. Set them when variants will be called in several
samples.

**Aligned and unaligned reads** can be saved in addition to the alignments, compressed; pairs as two datasets.
  ]]></help>
  <citations>
    <citation type="doi">10.1038/nmeth.1923</citation>
    <citation type="doi">10.1093/bioinformatics/bty648</citation>
  </citations>
</tool>
