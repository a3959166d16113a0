<tool id="bcftools_view" name="bcftools view" version="1.16" profile="24.2">
  <description>VCF/BCF conversion, view, subset and filter VCF/BCF files</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bcftools_macros.xml</import>
  </macros>
  <expand macro="bcftools_facts">
    <edam_operations>
      <edam_operation>operation_3695</edam_operation>
      <edam_operation>operation_2409</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
@LINK_CALLS@
@LINK_SAMPLES@
@LINK_TARGETS@
bcftools view
@TARGETS@
$output_section.drop_genotypes $output_section.header
#if $samples
--samples '${str($samples).replace(' ', '')}'
#end if
#if $samples_file
--samples-file samples.txt
#end if
$subset.trim_alt_alleles $subset.no_update $subset.force_samples
#set $f = $filters
#for $flag, $value in [('--min-ac', $f.min_ac), ('--max-ac', $f.max_ac), ('--min-alleles', $f.min_alleles), ('--max-alleles', $f.max_alleles), ('--min-af', $f.min_af), ('--max-af', $f.max_af)]
  #if str($value) != ''
$flag $value
  #end if
#end for
#if str($f.types) not in ('', 'None')
--types '$f.types'
#end if
#if str($f.exclude_types) not in ('', 'None')
--exclude-types '$f.exclude_types'
#end if
#if $f.apply_filters
--apply-filters '${f.apply_filters}'
#end if
#if str($f.genotype) != ''
--genotype '$f.genotype'
#end if
$f.known $f.phased $f.uncalled $f.private
@EXPRESSION@
--output-type '$output_type' --threads \$addthreads --output result $calls &&
mv result '$output_file'
  ]]></command>
  <inputs>
    <expand macro="vcf_input"/>
    <expand macro="targets"/>
    <expand macro="expression"/>
    <expand macro="samples" label="Include samples"/>
    <param argument="--samples-file" type="data" format="txt,tabular" optional="true" label="Dataset with the names of the samples to include"/>
    <section name="subset" title="Subset options">
      <param argument="--trim-alt-alleles" type="boolean" truevalue="--trim-alt-alleles" falsevalue="" label="Trim alternate alleles that no genotype of the subset has"/>
      <param argument="--no-update" type="boolean" truevalue="--no-update" falsevalue="" label="Do not recalculate INFO/AC and INFO/AN for the subset"/>
      <param argument="--force-samples" type="boolean" truevalue="--force-samples" falsevalue="" label="Only warn about unknown samples"/>
    </section>
    <section name="filters" title="Filter options">
      <param argument="--types" type="select" multiple="true" optional="true" label="Only these types of variants">
        <expand macro="types"/>
      </param>
      <param argument="--exclude-types" type="select" multiple="true" optional="true" label="Exclude these types of variants">
        <expand macro="types"/>
      </param>
      <param argument="--apply-filters" type="text" optional="true" label="Require one of these in the FILTER column" help="A comma-separated list, for instance PASS or PASS,.">
        <sanitizer invalid_char="">
          <valid initial="string.letters,string.digits">
            <add value="._,-"/>
          </valid>
          <mapping initial="none"/>
        </sanitizer>
        <validator type="regex" message="Enter filter names separated by commas.">^([A-Za-z0-9._][A-Za-z0-9._,-]{0,499})?$</validator>
      </param>
      <param argument="--min-alleles" type="integer" optional="true" min="1" label="Minimum number of alleles"/>
      <param argument="--max-alleles" type="integer" optional="true" min="1" label="Maximum number of alleles"/>
      <param argument="--min-ac" type="integer" optional="true" min="0" label="Minimum count of non-reference alleles"/>
      <param argument="--max-ac" type="integer" optional="true" min="0" label="Maximum count of non-reference alleles"/>
      <param argument="--min-af" type="float" optional="true" min="0" max="1" label="Minimum frequency of non-reference alleles"/>
      <param argument="--max-af" type="float" optional="true" min="0" max="1" label="Maximum frequency of non-reference alleles"/>
      <param argument="--genotype" type="select" label="Genotypes">
        <option value="" selected="true">All</option>
        <option value="hom">Some sample is homozygous</option>
        <option value="het">Some sample is heterozygous</option>
        <option value="miss">Some sample has none</option>
        <option value="^hom">No sample is homozygous</option>
        <option value="^het">No sample is heterozygous</option>
        <option value="^miss">Every sample has one</option>
      </param>
      <param name="known" type="select" label="Known sites">
        <option value="" selected="true">All sites</option>
        <option value="--known">Known sites: with an ID</option>
        <option value="--novel">Novel sites: without an ID</option>
      </param>
      <param name="phased" type="select" label="Phased genotypes">
        <option value="" selected="true">All sites</option>
        <option value="--phased">Sites where all samples are phased</option>
        <option value="--exclude-phased">Sites where not all samples are phased</option>
      </param>
      <param name="uncalled" type="select" label="Sites without a called genotype">
        <option value="" selected="true">All sites</option>
        <option value="--uncalled">Only these</option>
        <option value="--exclude-uncalled">Not these</option>
      </param>
      <param name="private" type="select" label="Alleles that only the chosen samples have" help="Requires a selection of samples.">
        <option value="" selected="true">All sites</option>
        <option value="--private">Only sites with such alleles</option>
        <option value="--exclude-private">Only sites without</option>
      </param>
    </section>
    <section name="output_section" title="Output options">
      <param argument="--drop-genotypes" type="boolean" truevalue="--drop-genotypes" falsevalue="" label="Drop genotypes"/>
      <param name="header" type="select" label="Header">
        <option value="" selected="true">With header</option>
        <option value="--header-only">Header only</option>
        <option value="--no-header">Without header</option>
      </param>
    </section>
    <expand macro="output_type"/>
  </inputs>
  <outputs>
    <expand macro="vcf_output"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <conditional name="select">
        <param name="selector" value="include"/>
        <param name="expression" value="TYPE=&quot;snp&quot; &amp;&amp; QUAL&gt;=80"/>
      </conditional>
      <output name="output_file" ftype="vcf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line_matching expression="lambda\t[0-9]+\t.*" n="4"/>
          <has_text text="lambda&#9;1344&#9;" negate="true"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf.gz" ftype="vcf_bgzip"/>
      <conditional name="targets">
        <param name="selector" value="bed"/>
        <param name="file" value="genes.bed" ftype="bed"/>
        <param name="invert" value="true"/>
      </conditional>
      <section name="filters">
        <param name="exclude_types" value="indels,mnps"/>
        <param name="max_alleles" value="2"/>
      </section>
      <section name="output_section">
        <param name="drop_genotypes" value="true"/>
        <param name="header" value="--no-header"/>
      </section>
      <output name="output_file" ftype="vcf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_size max="2k"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_file" value="likelihoods.bcf" ftype="bcf"/>
      <conditional name="targets">
        <param name="selector" value="text"/>
        <param name="regions" value="lambda:1-10"/>
      </conditional>
      <param name="samples" value="phage"/>
      <param name="output_type" value="b"/>
      <output name="output_file" ftype="bcf" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="BCF"/>
          <has_text text="phage"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <conditional name="select">
        <param name="selector" value="include"/>
        <param name="expression" value="ID=@/etc/passwd"/>
      </conditional>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Converts between VCF and BCF, and filters variants by region, sample, type, number of alleles, frequency, FILTER,
genotype or expression.

**Expressions** compare columns (`QUAL`, `POS`, `TYPE`, `FILTER`), INFO fields (`INFO/DP`, or `DP`) and fields of the
samples (`FMT/DP`, `GT`) with `<`, `<=`, `>`, `>=`, `=`, `!=`, `~` for regular expressions, `&&`, `||` and brackets. Put
text in double quotes. Expressions that would read a file or run a script are rejected.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
