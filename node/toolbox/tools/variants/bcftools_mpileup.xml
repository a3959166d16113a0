<tool id="bcftools_mpileup" name="bcftools mpileup" version="1.16" profile="24.2">
  <description>Generate VCF or BCF containing genotype likelihoods for one or multiple alignment (BAM or CRAM) files</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bcftools_macros.xml</import>
  </macros>
  <expand macro="bcftools_facts">
    <edam_operations>
      <edam_operation>operation_3227</edam_operation>
      <edam_operation>operation_2403</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
#set $files = []
#for $number, $one in enumerate($input_bam)
  #set $file = 'alignments_%d' % $number + ('.cram' if $one.is_of_type('cram') else '.bam')
  #silent $files.append($file)
ln -s '$one' $file &&
  #if str($targets.selector) == 'text' and str($targets.invert) == ''
{ samtools index -@ \$addthreads $file 2>/dev/null || samtools index -c -@ \$addthreads $file; } &&
  #end if
#end for
@LINK_REFERENCE@
@LINK_TARGETS@
bcftools mpileup --fasta-ref reference.fa
#if str($targets.selector) == 'text' and str($targets.invert) == ''
--regions '${str($targets.regions).replace(' ', '')}'
#else
@TARGETS@
#end if
#set $q = $quality
$q.baq --adjust-MQ $q.adjust_MQ --min-MQ $q.min_MQ --min-BQ $q.min_BQ --max-BQ $q.max_BQ --delta-BQ $q.delta_BQ
--max-depth $max_depth $count_orphans $ignore_overlaps $ignore_RG
#if str($platform) != ''
--config $platform
#end if
#if $samples
--samples '${str($samples).replace(' ', '')}'
#end if
#set $i = $indels
#if str($i.selector) == 'skip'
--skip-indels
#elif str($i.selector) == 'set'
--ext-prob $i.ext_prob --open-prob $i.open_prob --gap-frac $i.gap_frac --tandem-qual $i.tandem_qual --max-idepth $i.max_idepth --min-ireads $i.min_ireads $i.per_sample_mF
  #if str($i.platforms) not in ('', 'None')
--platforms '$i.platforms'
  #end if
#end if
#if str($annotate) not in ('', 'None')
--annotate '$annotate'
#end if
#if str($gvcf) != ''
--gvcf $gvcf
#end if
--output-type '$output_type' --threads \$addthreads --output result ${' '.join($files)} &&
mv result '$output_file'
  ]]></command>
  <inputs>
    <param name="input_bam" type="data" format="bam,cram" multiple="true" min="1" label="Alignments" help="Sorted by position. Read groups identify which sample a read belongs to."/>
    <expand macro="reference_source"/>
    <expand macro="targets"/>
    <param name="max_depth" argument="--max-depth" type="integer" value="250" min="1" label="Maximum depth per file" help="At each position, further reads are omitted."/>
    <param argument="--count-orphans" type="boolean" truevalue="--count-orphans" falsevalue="" label="Do not discard anomalous read pairs"/>
    <param argument="--ignore-overlaps" type="boolean" truevalue="--ignore-overlaps" falsevalue="" label="Count overlaps of the reads of a pair twice"/>
    <param argument="--ignore-RG" type="boolean" truevalue="--ignore-RG" falsevalue="" label="Ignore read groups: one dataset is one sample"/>
    <expand macro="samples"/>
    <param name="platform" argument="--config" type="select" label="Profile of a platform">
      <option value="" selected="true">None</option>
      <option value="illumina">Illumina (the defaults)</option>
      <option value="ont">Oxford Nanopore</option>
      <option value="pacbio-ccs">PacBio CCS</option>
      <option value="1.12">Defaults of version 1.12</option>
    </param>
    <section name="quality" title="Qualities">
      <param name="baq" type="select" label="Base alignment quality (BAQ)">
        <option value="" selected="true">Where there are indels nearby</option>
        <option value="--full-BAQ">Everywhere (--full-BAQ)</option>
        <option value="--redo-BAQ">Recompute (--redo-BAQ)</option>
        <option value="--no-BAQ">Disable (--no-BAQ)</option>
      </param>
      <param argument="--adjust-MQ" type="integer" value="0" min="0" label="Coefficient for downgrading the mapping quality of reads with many mismatches" help="0: off; 50 is recommended for BWA."/>
      <param argument="--min-MQ" type="integer" value="0" min="0" label="Minimum mapping quality"/>
      <param argument="--min-BQ" type="integer" value="1" min="0" label="Minimum quality of bases"/>
      <param argument="--max-BQ" type="integer" value="60" min="1" label="Maximum quality of bases" help="Higher qualities are capped at this value."/>
      <param argument="--delta-BQ" type="integer" value="30" min="0" label="Maximum excess of a base's quality over its neighbours"/>
    </section>
    <conditional name="indels">
      <param name="selector" type="select" label="Indels">
        <option value="default" selected="true">Default settings</option>
        <option value="skip">Do not look for indels</option>
        <option value="set">Set all options</option>
      </param>
      <when value="default"/>
      <when value="skip"/>
      <when value="set">
        <param argument="--ext-prob" type="integer" value="20" min="0" label="Phred-scaled gap extension error probability"/>
        <param argument="--open-prob" type="integer" value="40" min="0" label="Phred-scaled gap opening error probability"/>
        <param argument="--gap-frac" type="float" value="0.05" min="0" max="1" label="Minimum fraction of reads with a gap"/>
        <param argument="--tandem-qual" type="integer" value="500" min="0" label="Coefficient for errors in homopolymers"/>
        <param argument="--max-idepth" type="integer" value="250" min="1" label="Maximum depth"/>
        <param argument="--min-ireads" type="integer" value="2" min="1" label="Minimum number of reads with a gap"/>
        <param argument="--per-sample-mF" type="boolean" truevalue="--per-sample-mF" falsevalue="" label="Apply the minimum number and fraction per sample"/>
        <param argument="--platforms" type="select" multiple="true" optional="true" label="Only from reads of these platforms">
          <option value="ILLUMINA">ILLUMINA</option>
          <option value="ONT">ONT</option>
          <option value="PACBIO">PACBIO</option>
          <option value="IONTORRENT">IONTORRENT</option>
          <option value="LS454">LS454</option>
          <option value="SOLID">SOLID</option>
        </param>
      </when>
    </conditional>
    <param argument="--annotate" type="select" multiple="true" optional="true" display="checkboxes" label="Optional tags to output">
      <option value="FORMAT/AD">Depth of each allele in each sample (FORMAT/AD)</option>
      <option value="FORMAT/ADF">The same on the forward strand (FORMAT/ADF)</option>
      <option value="FORMAT/ADR">The same on the reverse strand (FORMAT/ADR)</option>
      <option value="FORMAT/DP">Depth in each sample (FORMAT/DP)</option>
      <option value="FORMAT/QS">Sum of qualities of each allele (FORMAT/QS)</option>
      <option value="FORMAT/SP">Bias of strands in each sample (FORMAT/SP)</option>
      <option value="FORMAT/SCR">Clipped reads in each sample (FORMAT/SCR)</option>
      <option value="INFO/AD">Depth of each allele (INFO/AD)</option>
      <option value="INFO/ADF">The same on the forward strand (INFO/ADF)</option>
      <option value="INFO/ADR">The same on the reverse strand (INFO/ADR)</option>
      <option value="INFO/SCR">Clipped reads (INFO/SCR)</option>
    </param>
    <param argument="--gvcf" type="integer" optional="true" min="0" label="Write gVCF: join sites without variants of at least this depth" help="Empty: do not."/>
    <expand macro="output_type"/>
  </inputs>
  <outputs>
    <expand macro="vcf_output"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_bam" value="one.bam,two.bam" ftype="bam"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <conditional name="targets">
        <param name="selector" value="text"/>
        <param name="regions" value="lambda:1000-1399, lambda:2100-2200"/>
      </conditional>
      <param name="annotate" value="FORMAT/AD,FORMAT/DP"/>
      <output name="output_file" ftype="vcf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line_matching expression="#CHROM\tPOS\tID\tREF\tALT\tQUAL\tFILTER\tINFO\tFORMAT\tphage\tother"/>
          <has_line_matching expression="lambda\t1104\t\.\tC\tA,&lt;\*&gt;\t.*\tPL:DP:AD\t.*"/>
          <has_text text="lambda&#9;999&#9;" negate="true"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_bam" value="one.bam" ftype="bam"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      </conditional>
      <conditional name="targets">
        <param name="selector" value="bed"/>
        <param name="file" value="marks.bed" ftype="bed"/>
      </conditional>
      <conditional name="indels">
        <param name="selector" value="set"/>
        <param name="platforms" value="ILLUMINA"/>
      </conditional>
      <param name="output_type" value="b"/>
      <output name="output_file" ftype="bcf" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="BCF"/>
          <has_text text="##contig=&lt;ID=lambda,length=6000"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Computes genotype likelihoods from the reads that cover each position. Use the output with *bcftools call* to call
variants.

Alignments must be sorted by position. Samples are distinguished by read groups; without them each dataset is a sample.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
