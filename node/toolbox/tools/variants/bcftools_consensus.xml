<tool id="bcftools_consensus" name="bcftools consensus" version="1.16" profile="24.2">
  <description>Create consensus sequence by applying VCF variants to a reference fasta file</description>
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
@LINK_REFERENCE@
#if $input_file.is_of_type('bcf')
ln -s '$input_file' calls.bcf && bcftools index calls.bcf &&
  #set $calls = 'calls.bcf'
#else
bcftools view --no-version -O z -o calls.vcf.gz '$input_file' && bcftools index calls.vcf.gz &&
  #set $calls = 'calls.vcf.gz'
#end if
#if $mask
@BED_RECORDS@
bed_records '$mask' mask.bed &&
#end if
bcftools consensus --fasta-ref reference.fa
#if str($alleles.selector) == 'iupac'
--iupac-codes
#elif str($alleles.selector) == 'haplotype'
--haplotype $alleles.haplotype
#end if
#if $sample
--sample '$sample'
#end if
@EXPRESSION@
#if $mask
--mask mask.bed --mask-with $mask_with
#end if
#if str($absent) != ''
--absent '$absent'
#end if
#if str($missing) != ''
--missing '$missing'
#end if
#if str($mark_del) != ''
--mark-del '$mark_del'
#end if
#if str($mark_ins) != ''
--mark-ins $mark_ins
#end if
#if str($mark_snv) != ''
--mark-snv $mark_snv
#end if
#if $prefix
--prefix '$prefix'
#end if
#if str($chain) == 'true'
--chain '$chain_file'
#end if
--output '$output_file' $calls
  ]]></command>
  <inputs>
    <expand macro="vcf_input"/>
    <expand macro="reference_source"/>
    <conditional name="alleles">
      <param name="selector" type="select" label="Which alleles are applied">
        <option value="alt" selected="true">All alternate alleles, whatever the genotypes</option>
        <option value="iupac">IUPAC ambiguity codes (--iupac-codes)</option>
        <option value="haplotype">By the genotypes of a sample (--haplotype)</option>
      </param>
      <when value="alt"/>
      <when value="iupac"/>
      <when value="haplotype">
        <param name="haplotype" argument="--haplotype" type="select" label="Which allele of a genotype">
          <option value="1" selected="true">The first</option>
          <option value="2">The second</option>
          <option value="R">The reference in heterozygous genotypes</option>
          <option value="A">The alternate allele</option>
          <option value="I">Ambiguity codes</option>
          <option value="LR">The longer; the reference if they are equally long</option>
          <option value="LA">The longer; the alternate if they are equally long</option>
          <option value="SR">The shorter; the reference if they are equally long</option>
          <option value="SA">The shorter; the alternate if they are equally long</option>
          <option value="1pIu">The first of phased genotypes, ambiguity codes for others</option>
          <option value="2pIu">The second of phased genotypes, ambiguity codes for others</option>
        </param>
      </when>
    </conditional>
    <param argument="--sample" type="text" optional="true" label="Sample" help="The sample whose variants are applied. Leave empty to apply all variants.">
      <sanitizer invalid_char="">
        <valid initial="string.letters,string.digits">
          <add value=" ._:+=/-"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="Letters, digits, spaces and . _ : + = / - may be used.">^([A-Za-z0-9._+][A-Za-z0-9 ._:+=/-]{0,200})?$</validator>
    </param>
    <expand macro="expression"/>
    <param argument="--mask" type="data" format="bed" optional="true" label="Mask these regions" help="A BED dataset."/>
    <param argument="--mask-with" type="select" label="Masked bases become">
      <option value="N" selected="true">N</option>
      <option value="lc">Lowercase</option>
      <option value="uc">Uppercase</option>
    </param>
    <param argument="--absent" type="select" label="Character for positions absent from the variants">
      <option value="" selected="true">The reference</option>
      <option value="N">N</option>
      <option value="-">-</option>
    </param>
    <param argument="--missing" type="select" label="Character for positions with a missing genotype">
      <option value="" selected="true">The reference</option>
      <option value="N">N</option>
      <option value="-">-</option>
    </param>
    <param argument="--mark-del" type="select" label="Deleted bases">
      <option value="" selected="true">Leave out</option>
      <option value="-">Write as -</option>
      <option value="N">Write as N</option>
    </param>
    <param argument="--mark-ins" type="select" label="Inserted bases">
      <option value="" selected="true">Write as they are</option>
      <option value="lc">Write in lowercase</option>
      <option value="uc">Write in uppercase</option>
    </param>
    <param argument="--mark-snv" type="select" label="Substituted bases">
      <option value="" selected="true">Write as they are</option>
      <option value="lc">Write in lowercase</option>
      <option value="uc">Write in uppercase</option>
    </param>
    <param argument="--prefix" type="text" optional="true" label="Prefix of the names of sequences">
      <sanitizer invalid_char="_">
        <valid initial="string.letters,string.digits">
          <add value="._-"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="Use letters, digits, dots, dashes and underscores. Do not start with a dash.">^([A-Za-z0-9._][A-Za-z0-9._-]{0,99})?$</validator>
    </param>
    <param argument="--chain" type="boolean" truevalue="true" falsevalue="false" label="Write a chain file for liftover"/>
  </inputs>
  <outputs>
    <data name="output_file" format="fasta" label="${tool.name} on ${on_string}: consensus"/>
    <data name="chain_file" format="txt" label="${tool.name} on ${on_string}: chain">
      <filter>chain</filter>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="2">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <conditional name="alleles">
        <param name="selector" value="haplotype"/>
        <param name="haplotype" value="A"/>
      </conditional>
      <param name="sample" value="phage"/>
      <param name="mark_snv" value="lc"/>
      <param name="prefix" value="sample-"/>
      <param name="chain" value="true"/>
      <output name="output_file" ftype="fasta">
        <assert_contents>
          <has_line_matching expression="&gt;sample-lambda.*"/>
          <has_text_matching expression="[acgt]" min="5"/>
        </assert_contents>
      </output>
      <output name="chain_file" ftype="txt">
        <assert_contents>
          <has_line_matching expression="chain .* lambda 6000 \+ .*"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="Applied 11 variants"/>
      </assert_stderr>
    </test>
    <test expect_num_outputs="1">
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <param name="input_file" value="calls.vcf.gz" ftype="vcf_bgzip"/>
      <conditional name="select">
        <param name="selector" value="include"/>
        <param name="expression" value="TYPE=&quot;snp&quot;"/>
      </conditional>
      <param name="mask" value="genes.bed" ftype="bed"/>
      <output name="output_file">
        <assert_contents>
          <has_text text="NNNNNNNNNNNNNNNNNNNN"/>
          <has_size size="6154" delta="30"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes the reference with the variants applied: the sequence of the sample. Filter the variants first, or use an
expression; otherwise low-confidence calls are applied too.

**Expressions** compare columns (`QUAL`, `POS`, `TYPE`, `FILTER`), INFO fields (`INFO/DP`, or `DP`) and fields of the
samples (`FMT/DP`, `GT`) with `<`, `<=`, `>`, `>=`, `=`, `!=`, `~` for regular expressions, `&&`, `||` and brackets. Put
text in double quotes. Expressions that would read a file or run a script are rejected.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
