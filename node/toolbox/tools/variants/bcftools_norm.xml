<tool id="bcftools_norm" name="bcftools norm" version="1.16" profile="24.2">
  <description>Left-align and normalize indels; check if REF alleles match the reference; split multiallelic sites into multiple rows; recover multiallelics from multiple rows</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bcftools_macros.xml</import>
  </macros>
  <expand macro="bcftools_facts">
    <edam_operations>
      <edam_operation>operation_3096</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
@LINK_CALLS@
@LINK_TARGETS@
@LINK_REFERENCE@
bcftools norm --fasta-ref reference.fa --check-ref $check_ref
@TARGETS@
#if str($multiallelics.mode) == 'split'
--multiallelics -$multiallelics.type
#elif str($multiallelics.mode) == 'join'
--multiallelics +$multiallelics.type $multiallelics.strict_filter
#end if
#if str($rm_dup) != ''
--rm-dup $rm_dup
#end if
#if str($atomize.selector) == 'yes'
--atomize --atom-overlaps '$atomize.overlaps'
#end if
$do_not_normalize --site-win $site_win
--output-type '$output_type' --threads \$addthreads --output result $calls &&
mv result '$output_file'
  ]]></command>
  <inputs>
    <expand macro="vcf_input"/>
    <expand macro="reference_source"/>
    <param argument="--check-ref" type="select" label="When a REF allele does not match the reference">
      <option value="e" selected="true">Stop with an error</option>
      <option value="w">Warn</option>
      <option value="x">Leave the site out</option>
      <option value="s">Set it to the reference (changes the data)</option>
    </param>
    <conditional name="multiallelics">
      <param name="mode" type="select" label="Multiallelic sites">
        <option value="no" selected="true">Leave as they are</option>
        <option value="split">Split into records of one alternate allele</option>
        <option value="join">Join records of one position</option>
      </param>
      <when value="no"/>
      <when value="split">
        <expand macro="multiallelic_type"/>
      </when>
      <when value="join">
        <expand macro="multiallelic_type"/>
        <param argument="--strict-filter" type="boolean" truevalue="--strict-filter" falsevalue="" label="A joined site passes only if all of its parts pass"/>
      </when>
    </conditional>
    <param argument="--rm-dup" type="select" label="Remove duplicates">
      <option value="" selected="true">No</option>
      <option value="exact">Records that are the same in position and alleles</option>
      <option value="snps">SNPs of one position</option>
      <option value="indels">Indels of one position</option>
      <option value="both">SNPs, and indels, of one position</option>
      <option value="all">All records of one position</option>
    </param>
    <conditional name="atomize">
      <param name="selector" argument="--atomize" type="select" label="Decompose complex variants" help="For instance MNVs into consecutive SNVs.">
        <option value="no" selected="true">No</option>
        <option value="yes">Yes</option>
      </param>
      <when value="no"/>
      <when value="yes">
        <param name="overlaps" argument="--atom-overlaps" type="select" label="Alleles that overlap">
          <option value="*" selected="true">are written as *</option>
          <option value=".">are missing</option>
        </param>
      </when>
    </conditional>
    <param argument="--do-not-normalize" type="boolean" truevalue="--do-not-normalize" falsevalue="" label="Do not normalize indels"/>
    <param argument="--site-win" type="integer" value="1000" min="1" label="Maximum distance that a record may move" help="Size of the sorting buffer."/>
    <expand macro="targets"/>
    <expand macro="output_type"/>
  </inputs>
  <outputs>
    <expand macro="vcf_output"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <output name="output_file" ftype="vcf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line_matching expression="lambda\t245\t\.\tAT\tA\t.*"/>
          <has_line_matching expression="lambda\t[0-9]+\t.*" n="11"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="11/0/3/0"/>
      </assert_stderr>
    </test>
    <test expect_num_outputs="1">
      <param name="input_file" value="likelihoods.bcf" ftype="bcf"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      </conditional>
      <conditional name="multiallelics">
        <param name="mode" value="split"/>
        <param name="type" value="any"/>
      </conditional>
      <conditional name="targets">
        <param name="selector" value="text"/>
        <param name="regions" value="lambda:1104-1104"/>
      </conditional>
      <output name="output_file">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line_matching expression="lambda\t1104\t.*" n="2"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="cached"/>
        <param name="ref_file" value="lambda"/>
      </conditional>
      <output name="output_file" ftype="vcf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <not_has_text text="/test-data/"/>
          <has_line_matching expression="lambda\t245\t\.\tAT\tA\t.*"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Normalizes variants so that they can be compared: left-aligns and trims indels, splits or joins multiallelic sites, and
removes duplicates. REF alleles are checked against the reference.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
