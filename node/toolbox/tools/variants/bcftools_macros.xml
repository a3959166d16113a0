<macros>
  <xml name="vcf_input" token_name="input_file" token_label="VCF/BCF data">
    <param name="@NAME@" type="data" format="vcf,vcf_bgzip,vcf.gz,bcf" label="@LABEL@"/>
  </xml>
  <!-- $calls is a link in the working folder. bcftools records its command line in its output, which must not reveal
       this node's paths. For the same reason, the output is written to "result" and then moved. -->
  <token name="@LINK_CALLS@"><![CDATA[
#if $input_file.is_of_type('bcf')
  #set $calls = 'calls.bcf'
#elif $input_file.is_of_type('vcf_bgzip', 'vcf.gz')
  #set $calls = 'calls.vcf.gz'
#else
  #set $calls = 'calls.vcf'
#end if
ln -s '$input_file' $calls &&
  ]]></token>
  <xml name="output_type">
    <param name="output_type" argument="--output-type" type="select" label="Output type">
      <option value="v" selected="true">Uncompressed VCF</option>
      <option value="z">Compressed VCF</option>
      <option value="b">Compressed BCF</option>
      <option value="u">Uncompressed BCF</option>
    </param>
  </xml>
  <xml name="vcf_output">
    <data name="output_file" format="vcf" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="output_type" value="z" format="vcf_bgzip"/>
        <when input="output_type" value="b" format="bcf"/>
        <when input="output_type" value="u" format="bcf"/>
      </change_format>
      <yield/>
    </data>
  </xml>
  <xml name="targets">
    <conditional name="targets">
      <param name="selector" type="select" label="Restrict to regions">
        <option value="no" selected="true">No</option>
        <option value="text">Enter regions manually</option>
        <option value="bed">Regions of a BED dataset</option>
      </param>
      <when value="no"/>
      <when value="text">
        <param name="regions" type="text" label="Regions" help="For instance chr1 or chr2:1000-2000; separate regions with commas.">
          <expand macro="region_sanitizer"/>
          <validator type="empty_field" message="A region is needed."/>
          <expand macro="region_validator"/>
        </param>
        <param name="invert" type="boolean" truevalue="^" falsevalue="" label="Everything but these regions"/>
      </when>
      <when value="bed">
        <param name="file" type="data" format="bed" label="BED dataset"/>
        <param name="invert" type="boolean" truevalue="^" falsevalue="" label="Everything but these regions"/>
      </when>
    </conditional>
  </xml>
  <token name="@LINK_TARGETS@"><![CDATA[
#if str($targets.selector) == 'bed'
@BED_RECORDS@
bed_records '$targets.file' targets.bed &&
#end if
  ]]></token>
  <token name="@LINK_SAMPLES@"><![CDATA[
#if $samples_file
ln -s '$samples_file' samples.txt &&
#end if
  ]]></token>
  <token name="@TARGETS@"><![CDATA[
#if str($targets.selector) == 'bed'
--targets-file '${targets.invert}targets.bed'
#elif str($targets.selector) == 'text'
--targets '${targets.invert}${str($targets.regions).replace(' ', '')}'
#end if
  ]]></token>
  <xml name="expression">
    <conditional name="select">
      <param name="selector" type="select" label="Select by an expression">
        <option value="no" selected="true">No</option>
        <option value="include">Include the sites for which it is true</option>
        <option value="exclude">Exclude the sites for which it is true</option>
      </param>
      <when value="no"/>
      <when value="include">
        <expand macro="expression_text"/>
      </when>
      <when value="exclude">
        <expand macro="expression_text"/>
      </when>
    </conditional>
  </xml>
  <xml name="expression_text">
    <param name="expression" type="text" label="Expression" help="For instance QUAL&gt;=20 &amp;&amp; INFO/DP&gt;10, or TYPE=&quot;snp&quot;.">
      <validator type="empty_field" message="An expression is needed."/>
      <expand macro="expression_checks"/>
    </param>
  </xml>
  <token name="@EXPRESSION@"><![CDATA[
#if str($select.selector) == 'include'
--include='${select.expression}'
#elif str($select.selector) == 'exclude'
--exclude='${select.expression}'
#end if
  ]]></token>
  <xml name="samples" token_label="Samples" token_help="Comma-separated names. Start with ^ to exclude them. Leave empty for all samples.">
    <param name="samples" argument="--samples" type="text" optional="true" label="@LABEL@" help="@HELP@">
      <sanitizer invalid_char="">
        <valid initial="string.letters,string.digits">
          <add value="._:+=/,^ -"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="Enter sample names separated by commas.">^(\^?[A-Za-z0-9._+][A-Za-z0-9._:+=/, -]*)?$</validator>
    </param>
  </xml>
  <xml name="optional_reference" token_help="">
    <param name="reference" argument="--fasta-ref" type="data" format="fasta,fasta.gz" optional="true" label="Reference genome" help="@HELP@"/>
  </xml>
  <token name="@LINK_OPTIONAL_REFERENCE@"><![CDATA[
#if $reference
#set $fasta = $reference
@LINK_FASTA@
#end if
  ]]></token>
  <xml name="types">
    <option value="snps">SNPs</option>
    <option value="indels">Indels</option>
    <option value="mnps">MNPs</option>
    <option value="bnd">Breakends</option>
    <option value="ref">Reference: no variant</option>
    <option value="other">Others</option>
  </xml>
  <xml name="multiallelic_type">
    <param name="type" type="select" label="Variant types">
      <option value="both" selected="true">SNPs and indels, separately</option>
      <option value="snps">SNPs</option>
      <option value="indels">Indels</option>
      <option value="any">All, together</option>
    </param>
  </xml>
</macros>
