<tool id="bwa_mem" name="Map with BWA-MEM" version="0.7.17" profile="24.2">
  <description>- map medium and long reads (&gt; 100 bp) against reference genome</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bwa_macros.xml</import>
  </macros>
  <edam_topics>
    <edam_topic>topic_0102</edam_topic>
    <edam_topic>topic_3168</edam_topic>
  </edam_topics>
  <edam_operations>
    <edam_operation>operation_3198</edam_operation>
  </edam_operations>
  <xrefs>
    <xref type="bio.tools">bwa</xref>
  </xrefs>
  <requirements>
    <requirement type="package" version="0.7.17">bwa</requirement>
    <requirement type="package" version="1.16.1">samtools</requirement>
  </requirements>
  <version_command>bwa 2&gt;&amp;1 | sed -n 's/^Version: *//p'</version_command>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
@ADDTHREADS@
@SORT_MEMORY_BESIDE@
@LINK_READS@
@READ_GROUP@
#set $source = str($reference_source.reference_source_selector)
#if $source == 'cached'
  #set $index = 'genome'
  #for $part in ['amb', 'ann', 'bwt', 'pac', 'sa']
ln -s '${reference_source.ref_file.fields.path}.$part' genome.$part &&
  #end for
#elif $source == 'index'
  #set $index = 'index/reference.fa'
mkdir index &&
## Extract only the content of each member. Links have no content, so they are rejected and never created.
for part in amb ann bwt pac sa; do
tar -xOf '$reference_source.index_file' reference.fa.\$part > index/reference.fa.\$part && test -s index/reference.fa.\$part
|| { echo 'The chosen dataset is not an index made by "Build a BWA index".' >&2; exit 1; };
done &&
#else
  #set $index = 'reference.fa'
@LINK_REFERENCE@
  #set $algorithm = str($reference_source.index_a)
bwa index
  #if $algorithm != 'auto'
-a $algorithm
  #end if
reference.fa &&
#end if
#set $analysis = str($analysis_type.analysis_type_selector)
bwa mem -t \${GALAXY_SLOTS:-1}
#if $group_fields
-R '@RG\t${"\\t".join($group_fields)}'
#end if
#if $analysis == 'full'
  #set $a = $analysis_type.algorithmic_options
-k $a.k -w $a.w -d $a.d -r $a.r -c $a.c -D $a.D -m $a.m $a.S $a.P
  #set $s = $analysis_type.scoring_options
-A $s.A -B $s.B -O '${s.O_deletion},${s.O_insertion}' -E '${s.E_deletion},${s.E_insertion}' -L '${s.L_5prime},${s.L_3prime}' -U $s.U
  #set $o = $analysis_type.io_options
-T $o.T -h $o.h $o.a $o.C $o.V $o.Y $o.M
#elif $analysis != 'illumina'
-x $analysis
#end if
#if $layout != 'single' and str($insert_size.selector) == 'set'
-I '${insert_size.mean},${insert_size.deviation}'
#end if
$index ${' '.join($read_files)}
#if str($output_sort) == 'unsorted'
| samtools view -@ \$addthreads -b -o mapped.bam -
#else
| samtools sort -@ \$addthreads -m \${sort_memory}M -T sort -O bam
  #if str($output_sort) == 'name'
-n
  #end if
-o mapped.bam -
#end if
&& mv mapped.bam '$bam_output'
  ]]></command>
  <inputs>
    <expand macro="reference_source" table="bwa_mem_indexes">
      <token name="options">
        <option value="index">Use an index from history that "Build a BWA index" made</option>
      </token>
      <token name="history">
        <expand macro="index_algorithm"/>
      </token>
      <token name="cases">
        <when value="index">
          <param name="index_file" type="data" format="tar" label="Use the following index"/>
        </when>
      </token>
    </expand>
    <expand macro="reads"/>
    <expand macro="read_groups"/>
    <conditional name="insert_size">
      <param name="selector" type="select" label="Insert sizes of pairs" help="Has no effect for single reads.">
        <option value="infer" selected="true">Infer from the data</option>
        <option value="set">Set manually</option>
      </param>
      <when value="infer"/>
      <when value="set">
        <param name="mean" type="float" value="300" min="1" label="Mean insert size"/>
        <param name="deviation" type="float" value="30" min="0" label="Standard deviation"/>
      </when>
    </conditional>
    <conditional name="analysis_type">
      <param name="analysis_type_selector" type="select" label="Select analysis mode">
        <option value="illumina" selected="true">Simple Illumina mode</option>
        <option value="pacbio">PacBio mode (-x pacbio)</option>
        <option value="ont2d">Nanopore 2D-reads mode (-x ont2d)</option>
        <option value="intractg">Contigs of the same species (-x intractg)</option>
        <option value="full">Full list of options</option>
      </param>
      <when value="illumina"/>
      <when value="pacbio"/>
      <when value="ont2d"/>
      <when value="intractg"/>
      <when value="full">
        <section name="algorithmic_options" title="Algorithm">
          <param argument="-k" type="integer" value="19" min="1" label="Minimum seed length"/>
          <param argument="-w" type="integer" value="100" min="1" label="Band width for banded alignment"/>
          <param argument="-d" type="integer" value="100" min="0" label="Off-diagonal X-dropoff"/>
          <param argument="-r" type="float" value="1.5" min="0" label="Look for internal seeds inside a seed longer than minimum seed length times this"/>
          <param argument="-c" type="integer" value="500" min="1" label="Skip seeds with more than that many occurrences"/>
          <param argument="-D" type="float" value="0.5" min="0" max="1" label="Drop chains shorter than this fraction of the longest overlapping chain"/>
          <param argument="-m" type="integer" value="50" min="0" label="Rounds of mate rescue for each read"/>
          <param argument="-S" type="boolean" truevalue="-S" falsevalue="" label="Skip mate rescue"/>
          <param argument="-P" type="boolean" truevalue="-P" falsevalue="" label="Skip pairing" help="Mates are rescued unless that is skipped too."/>
        </section>
        <section name="scoring_options" title="Scores">
          <param argument="-A" type="integer" value="1" min="1" label="Score for a match"/>
          <param argument="-B" type="integer" value="4" min="0" label="Penalty for a mismatch"/>
          <param name="O_deletion" type="integer" value="6" min="0" label="Penalty for opening a deletion" argument="-O"/>
          <param name="O_insertion" type="integer" value="6" min="0" label="Penalty for opening an insertion" argument="-O"/>
          <param name="E_deletion" type="integer" value="1" min="0" label="Penalty for extending a deletion" argument="-E"/>
          <param name="E_insertion" type="integer" value="1" min="0" label="Penalty for extending an insertion" argument="-E"/>
          <param name="L_5prime" type="integer" value="5" min="0" label="Penalty for clipping at the 5' end" argument="-L"/>
          <param name="L_3prime" type="integer" value="5" min="0" label="Penalty for clipping at the 3' end" argument="-L"/>
          <param argument="-U" type="integer" value="17" min="0" label="Penalty for an unpaired read pair"/>
        </section>
        <section name="io_options" title="Output options">
          <param argument="-T" type="integer" value="30" min="0" label="Minimum score of an alignment"/>
          <param argument="-h" type="integer" value="5" min="0" label="Write up to this many alternative hits into the XA tag"/>
          <param argument="-a" type="boolean" truevalue="-a" falsevalue="" label="Write all alignments of single or unpaired reads"/>
          <param argument="-C" type="boolean" truevalue="-C" falsevalue="" label="Append the comments of the reads" help="They must be valid SAM tags."/>
          <param argument="-V" type="boolean" truevalue="-V" falsevalue="" label="Write the reference's header into the XR tag"/>
          <param argument="-Y" type="boolean" truevalue="-Y" falsevalue="" label="Soft clipping for supplementary alignments"/>
          <param argument="-M" type="boolean" truevalue="-M" falsevalue="" label="Mark shorter split hits as secondary" help="For programs that do not support supplementary alignments."/>
        </section>
      </when>
    </conditional>
    <param name="output_sort" type="select" label="BAM sorting mode">
      <option value="coordinate" selected="true">Sort by chromosomal coordinates</option>
      <option value="name">Sort by read names</option>
      <option value="unsorted">Not sorted (as the mapper writes it)</option>
    </param>
  </inputs>
  <outputs>
    <data name="bam_output" format="bam" label="${tool.name} on ${on_string} (mapped reads in BAM format)">
      <change_format>
        <when input="output_sort" value="name" format="qname_sorted.bam"/>
        <when input="output_sort" value="unsorted" format="unsorted.bam"/>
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
      <conditional name="rg">
        <param name="rg_selector" value="set"/>
        <param name="ID" value="one"/>
        <param name="SM" value="phage lambda"/>
        <param name="LB" value="lib-1"/>
      </conditional>
      <output name="bam_output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_size min="50k" max="3M"/>
          <has_text text="SO:coordinate"/>
          <has_text text="SN:lambda&#9;LN:6000"/>
          <has_text text="@RG&#9;ID:one&#9;SM:phage lambda&#9;PL:ILLUMINA&#9;LB:lib-1"/>
          <has_text text="r10"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="Processed 730 reads"/>
      </assert_stderr>
    </test>
    <test expect_num_outputs="1">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      </conditional>
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="single"/>
        <param name="fastq_input1" value="few_1.fastq" ftype="fastqsanger"/>
      </conditional>
      <conditional name="analysis_type">
        <param name="analysis_type_selector" value="full"/>
        <section name="io_options">
          <param name="M" value="true"/>
        </section>
      </conditional>
      <param name="output_sort" value="name"/>
      <output name="bam_output" ftype="qname_sorted.bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="SO:queryname"/>
          <has_text text="@RG" negate="true"/>
        </assert_contents>
      </output>
      <assert_command>
        <has_text text="-M"/>
        <has_text text="-O '6,6'"/>
      </assert_command>
      <assert_stderr>
        <has_text text="Processed 20 reads"/>
      </assert_stderr>
    </test>
    <test expect_num_outputs="1">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="index"/>
        <param name="index_file" value="lambda.bwa.tar" ftype="tar"/>
      </conditional>
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="paired_collection"/>
        <param name="fastq_input1">
          <collection type="paired" name="phage reads">
            <element name="forward" value="few_1.fastq" ftype="fastqsanger"/>
            <element name="reverse" value="few_2.fastq" ftype="fastqsanger"/>
          </collection>
        </param>
      </conditional>
      <conditional name="rg">
        <param name="rg_selector" value="set_id_auto"/>
      </conditional>
      <param name="output_sort" value="unsorted"/>
      <output name="bam_output" ftype="unsorted.bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text_matching expression="@RG\tID:[A-Za-z0-9._-]+\tSM:[A-Za-z0-9._-]+\tPL:ILLUMINA\n"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="Processed 40 reads"/>
      </assert_stderr>
    </test>
    <test expect_failure="true">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <conditional name="fastq_input">
        <param name="fastq_input_selector" value="single"/>
        <param name="fastq_input1" value="few_1.fastq" ftype="fastqsanger"/>
      </conditional>
      <conditional name="rg">
        <param name="rg_selector" value="set"/>
        <param name="ID" value="x'; touch escaped; '"/>
        <param name="SM" value="y"/>
      </conditional>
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
      <output name="bam_output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <not_has_text text="/test-data/"/>
          <has_text text="SN:lambda&#9;LN:6000"/>
          <has_text_matching expression="@PG\tID:bwa\t[^\n]*CL:bwa mem [^\n]* genome reads_1\.fastq\n"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="Processed 20 reads"/>
        <has_text text="bwa index" negate="true"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Maps reads of 70 bases to a few megabases against a reference genome with BWA-MEM and writes the alignments as BAM,
sorted as chosen. Reads may be single, in two datasets or in a paired collection, compressed or not.

**Reference**

A genome from the history is indexed for every job. For a large genome use *Build a BWA index* once and choose *Use an
index from history* here. If the operator of this node has added indexes, *Use a built-in genome index* offers them.

**Read groups** identify which sample and which run a read belongs to. Set them when variants will be called in several
samples together. With *Set, with the name of the reads*, the identifier and the sample are the name of the (forward)
reads or of the collection. Characters other than A to Z, digits, dot, dash and underscore are replaced. A name with letters
outside ASCII, or of over 80 characters, also gets a checksum at its end, so that *Müller* and *Möller* stay two samples.

**Modes** choose good options for Illumina reads, PacBio and Nanopore reads, and contigs of the same species.
  ]]></help>
  <citations>
    <citation type="doi">10.1093/bioinformatics/btp324</citation>
    <citation type="doi">10.1093/bioinformatics/btp698</citation>
  </citations>
</tool>
