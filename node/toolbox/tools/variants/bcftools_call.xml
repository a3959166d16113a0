<tool id="bcftools_call" name="bcftools call" version="1.16" profile="24.2">
  <description>SNP/indel variant calling from VCF/BCF</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bcftools_macros.xml</import>
  </macros>
  <expand macro="bcftools_facts">
    <edam_operations>
      <edam_operation>operation_3227</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
@ADDTHREADS@
@LINK_CALLS@
@LINK_SAMPLES@
@LINK_TARGETS@
#if str($ploidy.selector) == 'file'
ln -s '$ploidy.ploidy_file' ploidy.txt &&
#end if
#if str($targets.selector) != 'no'
bcftools view --no-version -O u
@TARGETS@
$calls |
#end if
bcftools call
#if str($method.selector) == 'multiallelic'
--multiallelic-caller --prior $method.prior
#else
--consensus-caller --pval-threshold $method.pval_threshold
#end if
#if str($ploidy.selector) == 'number'
--ploidy $ploidy.number
#elif str($ploidy.selector) == 'assembly'
--ploidy '$ploidy.assembly'
#elif str($ploidy.selector) == 'file'
--ploidy-file ploidy.txt
#end if
#if $samples
--samples '${str($samples).replace(' ', '')}'
#end if
#if $samples_file
--samples-file samples.txt
#end if
$variants_only $keep_alts $keep_masked_ref
#if str($skip_variants) != ''
--skip-variants $skip_variants
#end if
#if str($annotate) not in ('', 'None')
--annotate '$annotate'
#end if
#if str($gvcf) != ''
--gvcf $gvcf
#end if
--output-type '$output_type' --threads \$addthreads --output result
#if str($targets.selector) == 'no'
$calls
#else
-
#end if
&& mv result '$output_file'
  ]]></command>
  <inputs>
    <expand macro="vcf_input" label="Genotype likelihoods (VCF/BCF)"/>
    <conditional name="method">
      <param name="selector" type="select" label="Calling method">
        <option value="multiallelic" selected="true">Multiallelic and rare-variant caller (-m)</option>
        <option value="consensus">Consensus caller, the original method (-c)</option>
      </param>
      <when value="multiallelic">
        <param argument="--prior" type="float" value="0.0011" min="0" max="1" label="Mutation rate" help="A larger value is more sensitive; 0 disables the prior."/>
      </when>
      <when value="consensus">
        <param argument="--pval-threshold" type="float" value="0.5" min="0" max="1" label="Accept a variant when the probability of the reference is below this"/>
      </when>
    </conditional>
    <conditional name="ploidy">
      <param name="selector" type="select" label="Ploidy">
        <option value="number" selected="true">The same for all of the genome</option>
        <option value="assembly">Of a human genome</option>
        <option value="file">From a dataset</option>
      </param>
      <when value="number">
        <param name="number" argument="--ploidy" type="select" label="Copies of each chromosome">
          <option value="1">1: haploid, such as bacteria, phages and viruses</option>
          <option value="2" selected="true">2: diploid</option>
        </param>
      </when>
      <when value="assembly">
        <param name="assembly" argument="--ploidy" type="select" label="Assembly">
          <option value="GRCh37">GRCh37 (hg19)</option>
          <option value="GRCh38">GRCh38 (hg38)</option>
          <option value="X">Chromosome X, with sex in the dataset of samples</option>
          <option value="Y">Chromosome Y, with sex in the dataset of samples</option>
        </param>
      </when>
      <when value="file">
        <param argument="--ploidy-file" type="data" format="tabular,txt" label="Ploidy" help="Columns: chromosome, from, to, sex, ploidy."/>
      </when>
    </conditional>
    <expand macro="targets"/>
    <expand macro="samples"/>
    <param argument="--samples-file" type="data" format="tabular,txt" optional="true" label="Dataset of samples" help="One name per line, with an optional second column for the sex, or a PED file."/>
    <param argument="--variants-only" type="boolean" truevalue="--variants-only" falsevalue="" checked="true" label="Output variant sites only"/>
    <param argument="--keep-alts" type="boolean" truevalue="--keep-alts" falsevalue="" label="Keep all possible alternate alleles at variant sites"/>
    <param argument="--keep-masked-ref" type="boolean" truevalue="--keep-masked-ref" falsevalue="" label="Keep sites where the reference is N"/>
    <param argument="--skip-variants" type="select" label="Leave out">
      <option value="" selected="true">Nothing</option>
      <option value="indels">Indels</option>
      <option value="snps">SNPs</option>
    </param>
    <param argument="--annotate" type="select" multiple="true" optional="true" display="checkboxes" label="Optional tags to output">
      <option value="FORMAT/GQ">Quality of the genotype (FORMAT/GQ)</option>
      <option value="FORMAT/GP">Probabilities of the genotypes (FORMAT/GP)</option>
      <option value="INFO/PV4">P-values of biases (INFO/PV4)</option>
    </param>
    <param argument="--gvcf" type="integer" optional="true" min="0" label="Write gVCF: join sites without variants of at least this depth" help="Leave empty to disable. The output must include non-variant sites."/>
    <expand macro="output_type"/>
  </inputs>
  <outputs>
    <expand macro="vcf_output"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_file" value="likelihoods.bcf" ftype="bcf"/>
      <conditional name="ploidy">
        <param name="selector" value="number"/>
        <param name="number" value="1"/>
      </conditional>
      <output name="output_file" ftype="vcf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line_matching expression="lambda\t1104\t\.\tC\tA\t[0-9.]+\t\..*\tGT:PL\t1:.*"/>
          <has_line_matching expression="lambda\t[0-9]+\t.*" n="10"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_file" value="likelihoods.bcf" ftype="bcf"/>
      <conditional name="method">
        <param name="selector" value="consensus"/>
      </conditional>
      <conditional name="targets">
        <param name="selector" value="text"/>
        <param name="regions" value="lambda:1-1200"/>
      </conditional>
      <param name="samples" value="phage"/>
      <param name="skip_variants" value="indels"/>
      <param name="output_type" value="z"/>
      <output name="output_file" ftype="vcf_bgzip" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="&#9;1104&#9;.&#9;C&#9;A&#9;"/>
          <has_text text="INDEL;" negate="true"/>
          <has_text text="&#9;1344&#9;" negate="true"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Calls variants and genotypes from the output of *bcftools mpileup*.

Choose the ploidy: **1** for phages, viruses and bacteria, **2** for most animals and plants. *Of a human genome*
accounts for the sex chromosomes of GRCh37 and GRCh38.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
