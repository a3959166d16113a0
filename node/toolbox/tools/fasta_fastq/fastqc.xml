<tool id="fastqc" name="FastQC" version="0.11.9" profile="24.2">
  <description>Read Quality reports</description>
  <edam_topics>
    <edam_topic>topic_3572</edam_topic>
    <edam_topic>topic_0622</edam_topic>
  </edam_topics>
  <edam_operations>
    <edam_operation>operation_3218</edam_operation>
    <edam_operation>operation_0236</edam_operation>
  </edam_operations>
  <xrefs>
    <xref type="bio.tools">fastqc</xref>
  </xrefs>
  <requirements>
    <requirement type="package" version="0.11.9">fastqc</requirement>
  </requirements>
  <version_command>fastqc --version</version_command>
  <!-- FastQC uses one thread per file, but reserves 250 MB of memory for each thread that it is given. -->
  <command detect_errors="exit_code"><![CDATA[
#set $name = ''.join([letter if letter.isalnum() or letter in '._-' else '_' for letter in str($input_file.element_identifier)]).lstrip('.-')[:100] or 'reads'
#for $ending in ['.fastqsanger.gz', '.fastq.gz', '.fq.gz', '.gz', '.fastqsanger', '.fastq', '.fq', '.bam', '.sam']
  #if $name.endswith($ending) and len($name) > len($ending)
    #set $name = $name[:-len($ending)]
  #end if
#end for
#if $input_file.is_of_type('bam', 'unsorted.bam', 'qname_sorted.bam')
  #set $format = 'bam'
  #set $file = $name + '.bam'
#elif $input_file.is_of_type('sam')
  #set $format = 'sam'
  #set $file = $name + '.sam'
#elif $input_file.is_of_type('fastq.gz', 'fastqsanger.gz')
  #set $format = 'fastq'
  #set $file = $name + '.fastq.gz'
#else
  #set $format = 'fastq'
  #set $file = $name + '.fastq'
#end if
mkdir input report images &&
heap_parts=\$(( \${GALAXY_MEMORY_MB:-640} / 320 )) && if [ \$heap_parts -lt 1 ]; then heap_parts=1; elif [ \$heap_parts -gt 16 ]; then heap_parts=16; fi &&
ln -s '$input_file' input/$file &&
fastqc --quiet --extract --outdir report --dir images -f $format --threads \$heap_parts $nogroup -k $kmers
#if $contaminants
--contaminants '$contaminants'
#end if
#if $adapters
--adapters '$adapters'
#end if
#if $limits
--limits '$limits'
#end if
input/$file &&
if [ ! -s report/*_fastqc.html ]; then echo 'FastQC wrote no report: the dataset is not in a supported read format.' >&2; exit 1; fi &&
mv report/*_fastqc.html '$html_file' &&
mv report/*_fastqc/fastqc_data.txt '$text_file'
  ]]></command>
  <inputs>
    <param name="input_file" type="data" format="fastq,fastq.gz,bam,unsorted.bam,qname_sorted.bam,sam" label="Raw read data from your current history"/>
    <param argument="--contaminants" type="data" format="tabular" optional="true" label="Contaminant list" help="Two columns: name and sequence. FastQC's own list is used when none is given."/>
    <param argument="--adapters" type="data" format="tabular" optional="true" label="Adapter list" help="Two columns: name and sequence. FastQC's own list is used when none is given."/>
    <param argument="--limits" type="data" format="txt" optional="true" label="Submodule and limit specifying file" help="Selects the report's modules and their warning and failure thresholds."/>
    <param argument="--nogroup" type="boolean" truevalue="--nogroup" falsevalue="" label="Disable grouping of bases for reads longer than 50 bases" help="Do not use it with long reads: the plots become very wide."/>
    <param argument="--kmers" type="integer" value="7" min="2" max="10" label="Length of k-mers to look for" help="Has no effect unless the limits file turns the k-mer module on."/>
  </inputs>
  <outputs>
    <data name="html_file" format="html" label="${tool.name} on ${on_string}: Webpage"/>
    <data name="text_file" format="txt" label="${tool.name} on ${on_string}: RawData"/>
  </outputs>
  <tests>
    <test expect_num_outputs="2">
      <param name="input_file" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
      <output name="html_file" ftype="html">
        <assert_contents>
          <has_text text="Per base sequence quality"/>
          <has_text text="0.11.9"/>
        </assert_contents>
      </output>
      <output name="text_file" ftype="txt">
        <assert_contents>
          <has_line line="Total Sequences&#9;365"/>
          <has_line line="Encoding&#9;Sanger / Illumina 1.9"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="2">
      <param name="input_file" value="one.bam" ftype="bam"/>
      <param name="nogroup" value="true"/>
      <output name="html_file">
        <assert_contents>
          <has_text text="FastQC Report"/>
        </assert_contents>
      </output>
      <output name="text_file">
        <assert_contents>
          <has_line_matching expression="^Total Sequences\t36[67]$"/>
        </assert_contents>
      </output>
      <assert_command>
        <has_text text="-f bam"/>
      </assert_command>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Reports on the quality of the reads of a sequencing run, as a web page and as raw data.

The report rates each of the following as pass, warning or failure:

- quality of bases along the reads, of whole reads, and by position on the flow cell
- content of A, C, G and T along the reads, of G and C, and of N
- lengths of the reads
- duplicates and overrepresented sequences, compared with a list of known contaminants
- adapters

The ratings assume whole-genome sequencing. Normal amplicon and RNA data may fail some checks.

**Input**: FASTQ, compressed or not, SAM or BAM.
  ]]></help>
  <citations>
    <citation type="bibtex">@misc{fastqc, title = {FastQC: a quality control tool for high throughput sequence data}, author = {Andrews, Simon}, url = {https://www.bioinformatics.babraham.ac.uk/projects/fastqc/}}</citation>
  </citations>
</tool>
