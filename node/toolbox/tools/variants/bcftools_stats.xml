<tool id="bcftools_stats" name="bcftools stats" version="1.16" profile="24.2">
  <description>Parses VCF or BCF and produces stats which can be plotted using plot-vcfstats</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bcftools_macros.xml</import>
  </macros>
  <expand macro="bcftools_facts">
    <edam_operations>
      <edam_operation>operation_2238</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
@LINK_TARGETS@
@LINK_OPTIONAL_REFERENCE@
#if $inputB_file
#for $number, $one in enumerate([$input_file, $inputB_file])
  #if $one.is_of_type('bcf')
ln -s '$one' calls_${number}.bcf && bcftools index calls_${number}.bcf &&
  #else
bcftools view --no-version -O z -o calls_${number}.vcf.gz '$one' && bcftools index calls_${number}.vcf.gz &&
  #end if
#end for
#else
@LINK_CALLS@
#end if
bcftools stats --threads \$addthreads
@TARGETS@
@EXPRESSION@
#if $samples
--samples '${str($samples).replace(' ', '')}'
#elif str($all_samples) == 'true'
--samples -
#end if
#if $reference
--fasta-ref reference.fa
#end if
$first_allele_only $split_by_ID $verbose --collapse $collapse
--depth '${depth.min},${depth.max},${depth.bin}'
#if $apply_filters
--apply-filters '$apply_filters'
#end if
#if $af_bins
--af-bins '$af_bins'
#end if
#if $inputB_file
#for $number, $one in enumerate([$input_file, $inputB_file])
#if $one.is_of_type('bcf') then 'calls_%d.bcf' % $number else 'calls_%d.vcf.gz' % $number#
#end for
#else
$calls
#end if
> '$output_file'
  ]]></command>
  <inputs>
    <expand macro="vcf_input"/>
    <param name="inputB_file" type="data" format="vcf,vcf_bgzip,vcf.gz,bcf" optional="true" label="VCF/BCF data to compare with"/>
    <param name="all_samples" type="boolean" truevalue="true" falsevalue="false" label="Statistics of every sample"/>
    <expand macro="samples" label="Statistics of these samples"/>
    <expand macro="targets"/>
    <expand macro="expression"/>
    <expand macro="optional_reference" help="Used to determine the sequence context of indels."/>
    <param argument="--collapse" type="select" label="Treat as identical when comparing">
      <option value="none" selected="true">Records with the same alleles</option>
      <option value="snps">SNP records, whatever their alleles</option>
      <option value="indels">Indel records, whatever their alleles</option>
      <option value="both">SNP with SNP, indel with indel records</option>
      <option value="some">Records that share an allele</option>
      <option value="all">All records of one position</option>
    </param>
    <param name="first_allele_only" argument="--1st-allele-only" type="boolean" truevalue="--1st-allele-only" falsevalue="" label="Only the first allele at multiallelic sites"/>
    <param argument="--split-by-ID" type="boolean" truevalue="--split-by-ID" falsevalue="" label="Separate statistics for sites with and without an ID"/>
    <param argument="--verbose" type="boolean" truevalue="--verbose" falsevalue="" label="Details for each site and sample"/>
    <param argument="--apply-filters" type="text" optional="true" label="Require one of these in the FILTER column" help="For instance PASS.">
      <sanitizer invalid_char="">
        <valid initial="string.letters,string.digits">
          <add value="._,-"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="Enter filter names separated by commas.">^([A-Za-z0-9._][A-Za-z0-9._,-]{0,499})?$</validator>
    </param>
    <param argument="--af-bins" type="text" optional="true" label="Bins of allele frequencies" help="Numbers separated by commas, such as 0.1,0.5,1">
      <sanitizer invalid_char="">
        <valid initial="string.digits">
          <add value=".,"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="Enter numbers separated by commas.">^([0-9.]+(,[0-9.]+)*)?$</validator>
    </param>
    <section name="depth" title="Distribution of depths">
      <param name="min" type="integer" value="0" min="0" label="Minimum"/>
      <param name="max" type="integer" value="500" min="1" label="Maximum"/>
      <param name="bin" type="integer" value="1" min="1" label="Size of a bin"/>
    </section>
  </inputs>
  <outputs>
    <data name="output_file" format="txt" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <param name="all_samples" value="true"/>
      <param name="reference" value="lambda.fa" ftype="fasta"/>
      <output name="output_file" ftype="txt">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line line="SN&#9;0&#9;number of records:&#9;11"/>
          <has_line line="SN&#9;0&#9;number of SNPs:&#9;5"/>
          <has_line_matching expression="PSC\t0\tphage\t.*"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <param name="inputB_file" value="calls.vcf.gz" ftype="vcf_bgzip"/>
      <conditional name="select">
        <param name="selector" value="exclude"/>
        <param name="expression" value="QUAL&lt;100"/>
      </conditional>
      <section name="depth">
        <param name="max" value="30"/>
        <param name="bin" value="5"/>
      </section>
      <output name="output_file">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line_matching expression="SN\t2\tnumber of records:\t[1-9]"/>
          <has_line_matching expression="SN\t1\tnumber of records:\t0"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Reports statistics on variant types, substitutions, indel lengths, depths, qualities, and transitions and transversions.
With a second dataset, it reports shared and unique variants separately.

**Expressions** compare columns (`QUAL`, `POS`, `TYPE`, `FILTER`), INFO fields (`INFO/DP`, or `DP`) and fields of the
samples (`FMT/DP`, `GT`) with `<`, `<=`, `>`, `>=`, `=`, `!=`, `~` for regular expressions, `&&`, `||` and brackets. Put
text in double quotes. Expressions that would read a file or run a script are rejected.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
